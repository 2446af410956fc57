"""Counts the rows in a running node's data file, as a second reader of LMDB (docs/internals/formats/lmdb.md).
The count leaves out the latest writes, which are still in memtables and runs."""

from __future__ import annotations

import contextlib
import ctypes
import os

READ_ONLY = 0x20000
TABLES = [b"rows", *(b"side%d" % number for number in range(48))]


class Statistics(ctypes.Structure):
    _fields_ = [("page_bytes", ctypes.c_uint), ("depth", ctypes.c_uint), ("pages", ctypes.c_size_t * 3),
                ("entries", ctypes.c_size_t)]


def stored_rows(node_dir: str) -> int:
    def check(code: int) -> None:
        if code != 0:
            raise OSError(f"cannot read the rows in {node_dir}: LMDB returned {code}")

    lmdb = ctypes.CDLL("liblmdb.so.0")
    env, transaction, table, statistics = ctypes.c_void_p(), ctypes.c_void_p(), ctypes.c_uint(), Statistics()
    with contextlib.ExitStack() as stack:
        check(lmdb.mdb_env_create(ctypes.byref(env)))
        stack.callback(lmdb.mdb_env_close, env)
        check(lmdb.mdb_env_set_maxdbs(env, len(TABLES)))
        check(lmdb.mdb_env_open(env, os.fsencode(os.path.join(node_dir, "rows")), READ_ONLY, 0o640))
        check(lmdb.mdb_txn_begin(env, None, READ_ONLY, ctypes.byref(transaction)))
        stack.callback(lmdb.mdb_txn_abort, transaction)
        rows = 0
        for name in TABLES:
            check(lmdb.mdb_dbi_open(transaction, name, 0, ctypes.byref(table)))
            check(lmdb.mdb_stat(transaction, table, ctypes.byref(statistics)))
            rows += statistics.entries
        return rows
