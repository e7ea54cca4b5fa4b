"""Imports the files of each server program in the arguments, and compares the cluster with it."""

import sys

from servers import FAR, Server, cluster_client, compare, eventually, fill, run

cluster = cluster_client()


def imports(source, *words):
    cluster("FLUSHALL")
    cluster("FUNCTION", "FLUSH")
    run(*words)
    assert compare(source, cluster) > 200


def refuses(path, broken, spoil, why):
    cluster("FLUSHALL")
    whole = broken.read_bytes()
    broken.write_bytes(spoil(whole))
    assert why in run(path, fails=True) and cluster("DBSIZE") == 0
    broken.write_bytes(whole)


for program in sys.argv[1:]:
    source = Server(program, "--appendonly", "yes", "--appendfsync", "no", "--databases", 17)
    fill(source)
    url = f"redis://127.0.0.1:{source.port}"
    imports(source, "--from", url)
    if program == sys.argv[-1]:
        for name in ("export", "backup"):
            run(source.dir / name, name=name)
            imports(source, source.dir / name)

    # Only a snapshot has a pending entry that was deleted.
    source("XDEL", "many:stream", source("XPENDING", "many:stream", "workers")[1])
    source("SAVE")
    dump = source.dir / "dump.rdb"
    refuses(dump, dump, lambda whole: whole[:-3], "cut short")
    refuses(dump, dump, lambda whole: whole.replace(b"Berlin", b"Merlin"), "damaged")
    assert "All of it" in run(dump, "--check") and cluster("DBSIZE") == 0
    imports(source, dump)

    source("BGREWRITEAOF")
    eventually("the log is rewritten", lambda it=source: it.info("aof_rewrite_in_progress") == "0")
    fill(source, "later:")
    # The first deadline has passed when the log is read.
    source.all(
        [("MULTI",), ("SET", "renewed", 1, "PX", 50), ("PEXPIREAT", "renewed", FAR), ("EXEC",)]
    )
    source.all([("MULTI",), ("MSET", "a", 1, "b", 2, "c", 3, "d", 4), ("INCR", "once"), ("EXEC",)])
    log = next(source.dir.glob("appendonly*"))
    last = max(log.glob("*.incr.aof")) if log.is_dir() else log
    refuses(log, last, lambda whole: whole[: whole.rindex(b"*1")], "cut short")
    imports(source, log)
    assert "--replace" in run(log, fails=True)
    run(log, "--replace")
    compare(source, cluster)

    source.all(
        [("MIGRATE", "127.0.0.1", source.port, "absent", 0, 1), ("SELECT", 16), ("SET", "far", 1)]
    )
    said = run("--from", url, "--check", fails=True)
    assert "MIGRATE" in said and "`far`" in said and "SAVE" not in said, said
    assert "--partial" in run(log, "--replace", fails=True)
    source.process.kill()
