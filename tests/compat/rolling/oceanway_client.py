"""`python oceanway_client.py KEY URL...` bills two calls at each server, one of them through the whole pipeline."""

import sys
import time
from uuid import uuid4

from oceanway.client import Client

key, *urls = sys.argv[1:]
for url in urls:
    with Client(url, key) as client:
        account = uuid4().hex
        client.publish_prices("model", {"input_tokens": 2}, per=1)
        client.create_account(account)
        client.top_up(account, 100, reference=account)
        for own_run in (False, True):
            run = f"{account}-{own_run}"
            client.admit(account, "model", reserve=20, run_id=run, own_run=own_run)
            client.close_run(run, {"input_tokens": 3})
            while client.run(run).state != "settled":
                time.sleep(0.05)
        assert client.account(account).available == 88
