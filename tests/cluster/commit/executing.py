"""What the tests of commits across groups share. Importing this module makes the modules of tests/cluster visible."""

import os
import sys
from typing import Any, Sequence

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from resp_client import Client  # noqa: E402

Commands = Sequence[Sequence[object]]


def begin(client: Client, commands: Commands) -> None:
    """Sends a transaction, and leaves the reply to its EXEC unread."""
    client.raw(b"".join(Client.encode(*words) for words in (["MULTI"], *commands)))
    replies = [client.read() for _ in range(len(commands) + 1)]
    assert replies == ["OK"] + ["QUEUED"] * len(commands), [one for one in replies if one != "QUEUED"][:3]
    client.send("EXEC")


def execute(client: Client, commands: Commands) -> Any:
    begin(client, commands)
    return client.read()
