"""What `seapost --help` says of each command. To read it from the commands, it would have to import them all."""

from typing import Final

SUMMARIES: Final = {
    "demo": "Turn orders in one database into invoices in another, while killing the producer and the workers.",
    "dev": "Run an application for development: migrate, apply its routes and deliver to its inboxes.",
    "init": "Set up the database schema, a settings file and a key pair for signing requests.",
    "migrate": "Create or upgrade the schema and, with --app, apply the routes. Run it once per deployment.",
    "doctor": "Check for schema drift, inconsistent data, unsafe server settings and unusable brokers.",
    "routes": "Manage delivery sets, the versioned tables that route events to destinations.",
    "dispatch": "Run the dispatcher, which delivers outbox events to consumers and takes in subscribed streams.",
    "serve": "Serve inboxes over HTTP, applying each event once and returning its receipt.",
    "consume": "Serve inboxes from a broker such as NATS, applying each event once and returning its receipt.",
    "status": "Say whether events are being delivered and, if they are not, why.",
    "console": "Serve the web console, read-only and on loopback by default.",
    "event": "Inspect a stored event.",
    "delivery": "List deliveries, and inspect their attempts.",
    "receipt": "Verify a receipt, a consumer's record that it applied an event.",
    "quarantine": "Inspect, review and redeliver quarantined (dead-lettered) deliveries.",
    "redelivery": "Manage redeliveries: runs of redeliver, replay, reconcile and retire.",
    "destination": "Control delivery to one destination.",
    "restored": "Say whether a restored database is production or a copy. One from a dump delivers nothing until then.",
    "stream": "Find and repair what a stream's broker has lost.",
    "backpressure": "Limit a destination's backlog by delaying or rejecting appends.",
    "projection": "Manage versioned read models: rebuild, verify, cut over and roll back.",
    "bootstrap": "Import events from an existing outbox table.",
    "maintain": "Delete old events, or archive, verify, drill and purge them, as the maintenance settings say.",
    "archive": "Archive finished events, verify archives and test restores.",
    "retention": "Purge archived events, and manage partitions and legal holds.",
    "contracts": "Export wire-format schemas and check their test vectors.",
}
"""Each is the first paragraph of the command's own help, which a test checks."""
