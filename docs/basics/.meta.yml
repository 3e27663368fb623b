# Search results from this directory rank before those from the guides.
search:
  boost: 2
