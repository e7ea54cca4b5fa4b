//! The page of the fields of `INFO`, from the comments beside their code.

const HEAD: &str = "\
# INFO fields

`cargo xtask regen reference` writes this page from the code.
[Monitoring](../operating/monitoring.md) says what to alert on.

`INFO all` returns all sections, and `INFO chainring` one. Counters start at 0 when the node starts.
Lists of nodes are ids, separated by spaces. `CONFIG RESETSTAT` resets the counters of the Redis
sections, but no [metric](metrics.md). Percentiles of latency are rounded up by at most a sixth.
";

const LINKS: &str = "
## Links

The section Chainring has a line for each node that answers, such as
`link_2:transport=quic,round_trip_us=30412,loss_ppm=0`. `status --json` has the same under
`health.N.links`.

The round trip is a moving average. The loss is that of recent packets to the peer, in parts per
million. A link with `transport=udp` does not measure loss. It measures the round trip only at first
contact and under heavy traffic. `full=1` marks a link on which messages wait for room.
";

const REDIS: &str = "Redis sections

These use Redis' field names, so that its monitoring tools work. Commandstats and Latencystats have
a line for each command that was called, and Errorstats one for each error code.";

fn source(path: &str) -> String {
    std::fs::read_to_string(format!("{}/{path}", super::ROOT)).expect(path)
}

/// Returns the rows for the list under "Fields" in a module's comment.
fn listed(path: &str) -> String {
    let source = source(path).replace("\n//!   ", " ");
    let (_, list) = source.split_once("//! # Fields\n//!\n").expect(path);
    let items = list.lines().map_while(|line| line.strip_prefix("//! - "));
    let row = |item: &str| {
        let (names, meaning) = item.split_once("`: ").expect(item);
        format!("| {names}` | {meaning} |\n")
    };
    items.map(row).collect()
}

/// Returns the rows for the transport's counters, each of which has a comment.
fn counters() -> String {
    let source = source("runtime/src/transport/counters.rs");
    let (_, rest) = source.split_once("\ncounters! {\n").expect("the list");
    let (list, _) = rest.split_once("\n}\n").expect("its end");
    let mut rows = String::new();
    let mut meaning = String::new();
    for line in list.lines().map(str::trim) {
        match line.strip_prefix("///") {
            Some(comment) => meaning += comment,
            None => {
                let name = line.trim_end_matches(',');
                rows += &format!("| `{name}` |{} |\n", std::mem::take(&mut meaning));
            }
        }
    }
    rows
}

#[test]
fn the_page_lists_each_field() {
    let table =
        |head: &str, rows: String| format!("\n## {head}\n\n| field | meaning |\n|---|---|\n{rows}");
    let sections = [
        HEAD.to_string(),
        table("Chainring: every node", listed("server/src/node/health/info.rs")),
        table("Chainring: a chain", listed("server/src/node/chain/health/status.rs")),
        table("Chainring: a ring", listed("server/src/node/ring/status.rs")),
        LINKS.to_string(),
        table("Transport", counters()),
        table(REDIS, listed("server/src/resp/commands/info.rs")),
    ];
    super::hold("info.md", &sections.concat());
}
