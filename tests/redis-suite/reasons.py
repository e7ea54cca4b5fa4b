"""Why tests of Redis's suite do not pass on a chain."""

DIFFERS = "Differences on purpose"
UNSUPPORTED = "Tests that need what is not supported"
UNEXPLAINED = "Failures without a known reason"

# The reason of the scripting tests that the suite runs a second time as functions.
FUNCTIONS = "`FUNCTION`"

# The first row whose pattern is found in "NAME: ERROR" gives the reason. A test that has no row and
# was refused an unsupported command is listed under that command.
REASONS = [
    (UNSUPPORTED, r"unsupported: (FUNCTION|FCALL)", FUNCTIONS),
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
    (UNSUPPORTED, r"'maxmemory(-policy)?'", "`maxmemory` and eviction"),
    (UNSUPPORTED, r"'lua-time-limit'", "Long scripts, `lua-time-limit` and `SCRIPT KILL`"),
    (UNSUPPORTED, r"unsupported: (DUMP|RESTORE)|can't read \"dump\"", "`DUMP`, `RESTORE`"),
    (UNSUPPORTED, r"unsupported: SORT|^SORT .*Unknown Redis command", "`SORT`"),
    (
        UNSUPPORTED,
        (
            r"unsupported: CONFIG RESETSTAT|rejected_calls|\$dirty|total_blocking_keys"
            r"|number_of_cached_scripts|used_memory_lua"
        ),
        "`CONFIG RESETSTAT` and counters of `INFO`",
    ),
    (
        UNSUPPORTED,
        r"'getkeysandflags'|^COMMAND GETKEYS MEMORY|config\|resetstat|is marked with movablekeys",
        "`COMMAND` about unsupported commands, `COMMAND GETKEYSANDFLAGS`",
    ),
    (
        DIFFERS,
        (
            r"^Circular BRPOPLPUSH: assertion|^PUSH resulting from .* affect WATCH: Expected"
            r"|^Unblock fairness is kept while pipelining: no reply"
        ),
        (
            "A blocked client is served just after the push, so another command can come between. "
            "Which of these tests fail varies from run to run."
        ),
    ),
    (
        DIFFERS,
        (
            r"^(XADD with (MAXLEN option and the '~'|LIMIT)|XTRIM with (MAXLEN option basic|~ is))"
            r".*(XLEN|xlen)"
        ),
        "`~` trims a stream exactly, not by whole nodes of Redis's encoding.",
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
    (
        DIFFERS,
        r"^CLUSTER RESET .*Unknown Redis command",
        "In a script, a command that is not for scripts is an unknown command.",
    ),
    (
        DIFFERS,
        r"^unsubscribe inside multi.*not allowed inside a transaction",
        "Subscriptions cannot change inside a transaction.",
    ),
    (UNSUPPORTED, r"^trim on SET with big value: not reached", "jemalloc and `MEMORY USAGE`"),
    (DIFFERS, r"object idletime", "`OBJECT IDLETIME` is 0."),
]
