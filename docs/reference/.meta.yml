# Search results from this directory rank after those from the guides.
search:
  boost: 0.3
