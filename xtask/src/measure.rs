//! Measurements that `chainring bench` does not make. Each file says what it measures, and how.

mod bystander;
mod delete;
mod disk;
mod expire;
mod failover;
mod gossip;
mod grow;
mod heal;
mod million;
mod restart;
mod rolling;
mod speed;
mod store;
mod writes;

use chainring_examples::Anything;

const USAGE: &str = "\
cargo xtask measure failover [ROUNDS] [redis-benchmark]   the pause when a chain's node is killed
cargo xtask measure grow [KEYS]                           adding a node to a chain under load
cargo xtask measure heal [KEYS] [one|two]                 a ring that restores its copies
cargo xtask measure delete [ELEMENTS]                     the pause when a large hash is deleted
cargo xtask measure expire [KEYS] [ordered|random]        the latency while many keys expire
cargo xtask measure restart [KEYS] [ROUNDS]               starting a killed node again
cargo xtask measure rolling [ROUNDS] [chain|ring]         the pause in a rolling restart
cargo xtask measure million [KEYS] [PORT...]              the memory of a running cluster
cargo xtask measure gossip [NODES...] [seed=|loss=|kills=|seconds=N]
                                                          the failure detector, simulated
cargo xtask measure speed [--out DIR] [--into FILE] [PART...]
                                                          throughput and latency
cargo xtask measure store [ROWS] [DIR]                    one store with millions of rows
cargo xtask measure writes [ROUNDS] [KEYS]                the processor time of a store's calls";

/// Makes the measurement that the first argument names.
pub fn command(arguments: &[String]) -> Anything<()> {
    let (name, arguments) = arguments.split_first().ok_or(USAGE)?;
    match name.as_str() {
        "delete" => delete::run(arguments),
        "expire" => expire::run(arguments),
        "failover" => failover::run(arguments),
        "gossip" => gossip::run(arguments),
        "grow" => grow::run(arguments),
        "heal" => heal::run(arguments),
        "million" => million::run(arguments),
        "restart" => restart::run(arguments),
        "rolling" => rolling::run(arguments),
        "speed" => speed::run(arguments),
        "store" => store::run(arguments),
        "writes" => writes::run(arguments),
        _ => Err(format!("there is no measurement `{name}`\n\n{USAGE}").into()),
    }
}
