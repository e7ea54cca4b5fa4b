# Short verbs; CI runs `just ci`'s script directly.

# what a visitor runs first
demo:
    cargo run -- demo

# model-check the protocols; `just check chain --deep`
check *args:
    cargo run --release -- check {{args}}

# the controls: protocols that lack one mechanism
mutants:
    cargo run --release -- check --mutants

# the lints and the first tier of tests, before a commit
quick:
    bash .ci/run quick

# all tests
test:
    cargo test --release --workspace

# format and lint
lint:
    cargo fmt --all
    cargo clippy --workspace --all-targets -- -D warnings

# the documentation, opened
doc:
    cargo doc --workspace --no-deps --open

# a cluster of three on this machine
cluster *args:
    cargo run --release -- cluster chain {{args}}

# rewrite generated files; `just regen help` lists them
regen *args:
    cargo xtask regen {{args}}

# load two million keys into a running cluster, and look at its nodes' memory
million:
    cargo xtask measure million

# measure throughput and latency, into target/speed; the machine has to be idle
bench *parts:
    cargo xtask measure speed {{parts}}

# fuzz the parsers; `just fuzz rdb 60`
fuzz *args:
    bash .ci/fuzz {{args}}

# build and try the release archive, into target/archives
release *args:
    bash .ci/release {{args}}

# everything that CI asks for
ci:
    bash .ci/run
