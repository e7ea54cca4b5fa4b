//! `/metrics`: the node's metrics in Prometheus's text format.

mod fields;

use super::server::Response;
use super::source::{Fields, Source};
use crate::resp::Latencies;
use crate::status::MeasuredLink;
use fields::{DROPPED, FIELDS, Field, Value};
use prometheus::proto::{
    Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricFamily, MetricType,
};
use prometheus::{TEXT_FORMAT, TextEncoder};
use std::time::Duration;

/// The upper bounds of a histogram's buckets, in microseconds.
const BUCKETS: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// The metric families collected for one response.
#[derive(Default)]
struct Families(Vec<MetricFamily>);

pub(super) fn render(source: &Source) -> Response {
    let (fields, mut all) = (source.fields(), Families::default());
    all.add_node(source, &fields);
    all.add_links(&fields);
    all.add_commands(source);
    for Field { field, value, name, help } in FIELDS {
        let number = fields.get(*field).and_then(|text| value.of(text));
        if name.ends_with("_total") {
            all.counters(name, help, number.map(|number| (Vec::new(), number)));
        } else {
            all.gauges(name, help, number.map(|number| (Vec::new(), number)));
        }
    }
    match TextEncoder::new().encode_to_string(&all.0) {
        Ok(text) => Response { status: 200, content_type: TEXT_FORMAT, body: text.into() },
        Err(error) => Response::text(500, &error.to_string()),
    }
}

impl Families {
    /// Adds the node's metrics that do not map directly to one field of `INFO`.
    fn add_node(&mut self, source: &Source, fields: &Fields) {
        let text = |name: &str| fields.get(name).map_or("", String::as_str);
        let number = |name: &str| Value::Number.of(text(name));
        let config = source.node.config();
        let identity = vec![
            label("chain", &config.chain.to_string()),
            label("node", &config.id.to_string()),
            label("protocol", text("protocol")),
            label("version", text("chainring_version")),
        ];
        self.gauges("chainring_node_info", "Identifies the node; always 1.", [(identity, 1.0)]);
        let role = fields.get("chain_role");
        let roles = role.map(|role| (vec![label("role", role)], 1.0));
        self.gauges("chainring_chain_role", "The node's role in its chain; always 1.", roles);
        let is_member = match role {
            Some(role) => !matches!(&**role, "learner" | "not a member"),
            None => text("member") == "yes",
        };
        let nodes = source.node.nodes();
        let nodes = nodes.iter().filter(|(_, chain)| *chain == config.chain).count();
        let members = Value::Words.of(text(if role.is_some() { "chain" } else { "members" }));
        let lag = number("received").zip(number("committed")).map(|(all, done)| all - done);
        for (name, help, number) in [
            ("chainring_member", "Whether the node is a member.", Some(f64::from(is_member))),
            ("chainring_members", "Members of the node's chain or ring.", members),
            ("chainring_nodes", "Nodes that belong to its chain or ring.", Some(nodes as f64)),
            ("chainring_lag_entries", "Log entries received and not yet committed.", lag),
        ] {
            self.gauges(name, help, number.map(|number| (Vec::new(), number)));
        }
        let dropped = DROPPED.map(|it| Some((vec![label("reason", it)], number(it)?)));
        let help = "Datagrams and messages between nodes that were dropped.";
        self.counters("chainring_datagrams_dropped_total", help, dropped.into_iter().flatten());
        let syncs = [(Vec::new(), &source.syncs.snapshot())];
        let help = "How long a write to the journal and its sync take.";
        self.histograms("chainring_sync_duration_seconds", help, syncs);
    }

    fn add_links(&mut self, fields: &Fields) {
        let links: Vec<_> = fields.iter().filter_map(MeasuredLink::from_field).collect();
        let each = || links.iter().map(|link| (label("peer", &link.node.to_string()), link));
        let kinds = each().map(|(peer, it)| (vec![peer, label("transport", &it.transport)], 1.0));
        self.gauges("chainring_link_info", "The transport to another node; always 1.", kinds);
        let times = each().map(|(peer, link)| (vec![peer], link.round_trip_us as f64 / 1e6));
        self.gauges("chainring_link_round_trip_seconds", "The round trip to another node.", times);
        let losses = each().filter_map(|(peer, it)| Some((vec![peer], it.loss_ppm? as f64 / 1e6)));
        let help = "The share of recent packets to another node that were lost.";
        self.gauges("chainring_link_loss_ratio", help, losses);
        // A member that the cluster file lacks has no number.
        let ids = |name| {
            fields.get(name).into_iter().flat_map(|ids| ids.split(' ').flat_map(str::parse::<u32>))
        };
        let members = ids("chain").map(|id| {
            let is_slow = ids("slow_members").any(|slow| slow == id);
            (vec![label("member", &id.to_string())], f64::from(is_slow))
        });
        self.gauges("chainring_slow_member", "Whether a member slows the node's chain.", members);
    }

    fn add_commands(&mut self, source: &Source) {
        let commands = source.server.commands();
        let each = || commands.iter().map(|(name, stats)| (vec![label("command", name)], stats));
        let help = "The time from reading a command until its reply is ready, without blocking.";
        let latencies = each().map(|(labels, stats)| (labels, &stats.latencies));
        self.histograms("chainring_command_duration_seconds", help, latencies);
        let failed = each().map(|(labels, stats)| (labels, stats.failed as f64));
        self.counters(
            "chainring_commands_failed_total",
            "Commands that ended in an error.",
            failed,
        );
        let rejected = each().map(|(labels, stats)| (labels, stats.rejected as f64));
        let help = "Commands refused for their number of arguments, their user or a full disk.";
        self.counters("chainring_commands_rejected_total", help, rejected);
        let mut errors = source.server.errors();
        // Prometheus misses the first increase of a series that does not start at 0.
        for code in ["TRYAGAIN", "UNKNOWN", "OOM"] {
            errors.entry(code.to_string()).or_default();
        }
        let errors = errors.iter().map(|(code, count)| (vec![label("code", code)], *count as f64));
        self.counters("chainring_error_replies_total", "Error replies, by their code.", errors);
    }

    fn gauges(
        &mut self,
        name: &str,
        help: &str,
        all: impl IntoIterator<Item = (Vec<LabelPair>, f64)>,
    ) {
        self.add((name, help, MetricType::GAUGE), all, |metric, number| {
            let mut gauge = Gauge::default();
            gauge.set_value(number);
            metric.set_gauge(gauge);
        });
    }

    fn counters(
        &mut self,
        name: &str,
        help: &str,
        all: impl IntoIterator<Item = (Vec<LabelPair>, f64)>,
    ) {
        self.add((name, help, MetricType::COUNTER), all, |metric, number| {
            let mut counter = Counter::default();
            counter.set_value(number);
            metric.set_counter(counter);
        });
    }

    fn histograms<'a>(
        &mut self,
        name: &str,
        help: &str,
        all: impl IntoIterator<Item = (Vec<LabelPair>, &'a Latencies)>,
    ) {
        self.add((name, help, MetricType::HISTOGRAM), all, |metric, latencies| {
            let buckets = BUCKETS.map(|micros| {
                let mut bucket = Bucket::default();
                bucket.set_upper_bound(micros as f64 / 1e6);
                bucket.set_cumulative_count(latencies.count_up_to(Duration::from_micros(micros)));
                bucket
            });
            let mut histogram = Histogram::default();
            histogram.set_bucket(buckets.into());
            histogram.set_sample_count(latencies.count());
            histogram.set_sample_sum(latencies.micros as f64 / 1e6);
            metric.set_histogram(histogram);
        });
    }

    /// Adds a family, unless it has no series.
    fn add<T>(
        &mut self,
        (name, help, kind): (&str, &str, MetricType),
        series: impl IntoIterator<Item = (Vec<LabelPair>, T)>,
        fill: impl Fn(&mut Metric, T),
    ) {
        let metrics = series.into_iter().map(|(labels, value)| {
            let mut metric = Metric::from_label(labels);
            fill(&mut metric, value);
            metric
        });
        let metrics: Vec<_> = metrics.collect();
        if metrics.is_empty() {
            return;
        }
        let mut family = MetricFamily::default();
        family.set_name(name.to_string());
        family.set_help(help.to_string());
        family.set_field_type(kind);
        family.set_metric(metrics);
        self.0.push(family);
    }
}

fn label(name: &str, value: &str) -> LabelPair {
    let mut label = LabelPair::default();
    label.set_name(name.to_string());
    label.set_value(value.to_string());
    label
}
