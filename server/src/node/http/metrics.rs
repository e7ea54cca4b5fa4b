//! `/metrics`: the node's metrics in Prometheus's text format.

mod families;
mod fields;
#[cfg(test)]
mod reference;

use super::server::Response;
use super::source::{Fields, Source};
use crate::resp::Latencies;
use crate::status::MeasuredLink;
use families::Family;
use fields::{DROPPED, FIELDS, Value};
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

/// The values of a series' labels, in the order of [`Family::labels`].
type Labels = Vec<String>;

/// The metric families collected for one response.
#[derive(Default)]
struct Families(Vec<MetricFamily>);

pub(super) fn render(source: &Source) -> Response {
    let (fields, mut all) = (source.fields(), Families::default());
    all.add_node(source, &fields);
    all.add_links(&fields);
    all.add_commands(source);
    for field in FIELDS {
        let number = fields.get(field.field).and_then(|text| field.value.of(text));
        all.number(&field.family(), number);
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
            config.chain.to_string(),
            config.id.to_string(),
            text("protocol").to_string(),
            text("chainring_version").to_string(),
        ];
        self.numbers(&families::NODE_INFO, [(identity, 1.0)]);
        let role = fields.get("chain_role");
        self.numbers(&families::CHAIN_ROLE, role.map(|role| (vec![role.clone()], 1.0)));
        let is_member = match role {
            Some(role) => !matches!(&**role, "learner" | "not a member"),
            None => text("member") == "yes",
        };
        let nodes = source.node.nodes();
        let nodes = nodes.iter().filter(|(_, chain)| *chain == config.chain).count();
        let members = Value::Words.of(text(if role.is_some() { "chain" } else { "members" }));
        let lag = number("received").zip(number("committed")).map(|(all, done)| all - done);
        self.number(&families::MEMBER, Some(f64::from(is_member)));
        self.number(&families::MEMBERS, members);
        self.number(&families::NODES, Some(nodes as f64));
        self.number(&families::LAG, lag);
        let dropped = DROPPED.map(|it| Some((vec![it.to_string()], number(it)?)));
        self.numbers(&families::DROPS, dropped.into_iter().flatten());
        self.histograms(&families::SYNCS, [(Vec::new(), &source.syncs.snapshot())]);
    }

    fn add_links(&mut self, fields: &Fields) {
        let links: Vec<_> = fields.iter().filter_map(MeasuredLink::from_field).collect();
        let each = || links.iter().map(|link| (link.node.to_string(), link));
        let kinds = each().map(|(peer, it)| (vec![peer, it.transport.to_string()], 1.0));
        self.numbers(&families::LINK_INFO, kinds);
        let times = each().map(|(peer, link)| (vec![peer], link.round_trip_us as f64 / 1e6));
        self.numbers(&families::ROUND_TRIP, times);
        let losses = each().filter_map(|(peer, it)| Some((vec![peer], it.loss_ppm? as f64 / 1e6)));
        self.numbers(&families::LOSS, losses);
        // A member that the cluster file lacks has no number.
        let ids = |name| {
            fields.get(name).into_iter().flat_map(|ids| ids.split(' ').flat_map(str::parse::<u32>))
        };
        let members = ids("chain").map(|id| {
            let is_slow = ids("slow_members").any(|slow| slow == id);
            (vec![id.to_string()], f64::from(is_slow))
        });
        self.numbers(&families::SLOW_MEMBER, members);
    }

    fn add_commands(&mut self, source: &Source) {
        let commands = source.server.commands();
        let each = || commands.iter().map(|(name, stats)| (vec![name.to_string()], stats));
        let latencies = each().map(|(labels, stats)| (labels, &stats.latencies));
        self.histograms(&families::COMMANDS, latencies);
        let failed = each().map(|(labels, stats)| (labels, stats.failed as f64));
        self.numbers(&families::FAILED, failed);
        let rejected = each().map(|(labels, stats)| (labels, stats.rejected as f64));
        self.numbers(&families::REJECTED, rejected);
        let mut errors = source.server.errors();
        // Prometheus misses the first increase of a series that does not start at 0.
        for code in ["TRYAGAIN", "UNKNOWN", "OOM"] {
            errors.entry(code.to_string()).or_default();
        }
        let errors = errors.iter().map(|(code, count)| (vec![code.clone()], *count as f64));
        self.numbers(&families::ERRORS, errors);
    }

    /// Adds a counter or a gauge without labels, if it has a value.
    fn number(&mut self, family: &Family, number: Option<f64>) {
        self.numbers(family, number.map(|number| (Vec::new(), number)));
    }

    /// Adds the series of a counter or a gauge.
    fn numbers(&mut self, family: &Family, all: impl IntoIterator<Item = (Labels, f64)>) {
        self.add(family, all, |metric, number| {
            if family.kind == MetricType::COUNTER {
                let mut counter = Counter::default();
                counter.set_value(number);
                metric.set_counter(counter);
            } else {
                let mut gauge = Gauge::default();
                gauge.set_value(number);
                metric.set_gauge(gauge);
            }
        });
    }

    fn histograms<'a>(
        &mut self,
        family: &Family,
        all: impl IntoIterator<Item = (Labels, &'a Latencies)>,
    ) {
        self.add(family, all, |metric, latencies| {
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
        Family { kind, name, labels, help }: &Family,
        series: impl IntoIterator<Item = (Labels, T)>,
        fill: impl Fn(&mut Metric, T),
    ) {
        let metrics = series.into_iter().map(|(values, value)| {
            debug_assert_eq!(values.len(), labels.len(), "{name}");
            let mut metric = Metric::from_label(labels.iter().zip(values).map(label).collect());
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
        family.set_field_type(*kind);
        family.set_metric(metrics);
        self.0.push(family);
    }
}

fn label((name, value): (&&str, String)) -> LabelPair {
    let mut label = LabelPair::default();
    label.set_name(name.to_string());
    label.set_value(value);
    label
}
