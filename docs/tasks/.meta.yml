# Search results from this directory rank before those from the others.
search:
  boost: 2
