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
    (UNSUPPORTED, r"'(lua-time-limit|busy-reply-threshold)'", "Redis's settings for long scripts"),
    (UNSUPPORTED, r"'hll-sparse-max-bytes'", "`CONFIG` of Redis's settings"),
    (UNSUPPORTED, r"^command stats for (MULTI|scripts)", "Some counters of `INFO`"),
    (UNSUPPORTED, r"^MIGRATE cached connections", "`MIGRATE`"),
    (
        DIFFERS,
        r"^(LIBRARIES|FUNCTION) - .*attempted to access nonexistent global variable",
        "A library sees more of Lua and of `redis` while it loads, but cannot call commands.",
    ),
    (
        DIFFERS,
        r"^(LIBRARIES|FUNCTION) - .*(Expected|to equal or match) 'ERR ",
        "A bad library or `FUNCTION` command is refused in other words.",
    ),
    (
        DIFFERS,
        r"^S?PUBLISH/\w+ after P?UNSUBSCRIBE without arguments: .*'0' to be equal to '1'",
        "A subscription counts until its end is confirmed, for which the test does not wait.",
    ),
    (
        DIFFERS,
        r"^MONITOR can log commands issued by",
        "`MONITOR` does not show the commands that a script calls.",
    ),
    (
        UNSUPPORTED,
        r"\$dirty|used_memory_lua|^Consistent eval error reporting: .*(cmdrstat|errorrstat)",
        "Some counters of `INFO`",
    ),
    (
        UNSUPPORTED,
        r"config\|rewrite|is marked with movablekeys",
        "`COMMAND` about unsupported commands",
    ),
    (
        DIFFERS,
        r"^EVAL - cmsgpack pack/unpack smoke test: ERR the script exceeded its limit",
        "A script has a budget of steps and CPU time.",
    ),
    (
        DIFFERS,
        r"^Unblocked BLMOVE gets notification after response: .*'invalidate",
        "An invalidation does not wait for the reply to a blocking command.",
    ),
    (DIFFERS, r"pattern of \d+ bytes is longer", "A pattern has at most 1,024 bytes."),
    (DIFFERS, r"nonexistent global variable 'loadstring'", "A script cannot load code."),
    (UNSUPPORTED, r"^trim on SET with big value: not reached", "jemalloc and `MEMORY USAGE`"),
    (DIFFERS, r"object idletime", "`OBJECT IDLETIME` is 0."),
]
