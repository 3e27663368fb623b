"""Outside customers on a scene."""

from orbit.access.token import digest_of, new_token
from packages.orbit.tests.kit.scene import ALL_ACTIONS, QUEUE, Credential


def new_customer(scene, name):
    """A credential with `--own-results` of a new application."""
    token = new_token()
    query = "select orbit.access_bootstrap_v3(%s, %s, %s::text[], 'customer', %s, %s::text[], null, 'own')"
    body = scene.body(query, scene.namespace, name, [QUEUE], digest_of(token).sha256, list(ALL_ACTIONS))
    return Credential(body["credential_id"], token)


def result_for(scene, customer):
    """Run one task of a customer; the receipt."""
    scene.submit(credential=customer)
    return scene.confirm(*scene.claim())
