"""Why tests of Redis's suite do not pass on a chain."""

DIFFERS = "Differences on purpose"
UNSUPPORTED = "Tests that need what is not supported"
UNEXPLAINED = "Failures without a known reason"

# The first row whose pattern is found in "NAME: ERROR" gives the reason. A test that has no row and
# was refused an unsupported command is listed under that command.
REASONS = [
    (UNSUPPORTED, r"'repl-ping-replica-period'", "Redis's replication stream"),
    (
        UNSUPPORTED,
        (
            r"'(min-replicas-to-write|replica-serve-stale-data|rdb-key-save-delay)'"
            r"|unsupported: (BG)?SAVE"
        ),
        "Redis's snapshots and settings for replicas",
    ),
    (UNSUPPORTED, r"^CONFIG [^:]*: .*(CONFIG SET|dict exists)", "`CONFIG` of Redis's settings"),
    (UNSUPPORTED, r"'maxmemory-policy'", "Eviction"),
    (UNSUPPORTED, r"'lua-time-limit'", "Long scripts, `lua-time-limit` and `SCRIPT KILL`"),
    (UNSUPPORTED, r"unsupported: (DUMP|RESTORE)|can't read \"dump\"", "`DUMP`, `RESTORE`"),
    (UNSUPPORTED, r"unsupported: SORT|^SORT .*Unknown Redis command", "`SORT`"),
    (
        UNSUPPORTED,
        r"\$dirty|used_memory_lua|^Consistent eval error reporting: .*(cmdrstat|errorrstat)",
        "Some counters of `INFO`",
    ),
    (
        UNSUPPORTED,
        r"'getkeysandflags'|config\|rewrite|is marked with movablekeys",
        "`COMMAND` about unsupported commands, `COMMAND GETKEYSANDFLAGS`",
    ),
    (
        DIFFERS,
        r"^EVAL - cmsgpack pack/unpack smoke test: (ERR the script exceeded its limit|UNKNOWN)",
        (
            "A script has a budget of steps and CPU time. On a busy machine, one that spends it "
            "can hold up the head until it is replaced, and the reply is then `UNKNOWN`."
        ),
    ),
    (DIFFERS, r"pattern of \d+ bytes is longer", "A pattern has at most 1,024 bytes."),
    (DIFFERS, r"nonexistent global variable 'loadstring'", "A script cannot load code."),
    (
        DIFFERS,
        r"^Script check unpack with massive arguments: .*too many values",
        "A call from a script has at most about 7,900 arguments.",
    ),
    (UNSUPPORTED, r"^trim on SET with big value: not reached", "jemalloc and `MEMORY USAGE`"),
    (DIFFERS, r"object idletime", "`OBJECT IDLETIME` is 0."),
]
