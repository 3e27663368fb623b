"""The transport for webhooks whose endpoint the application looks up for each event, such as a customer's URL."""
