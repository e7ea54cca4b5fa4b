//! The options with which nodes send spans to a collector.

use chainring::config::Tuning;
use clap::Args;
use std::num::NonZeroU32;

/// Where spans go, and of how many operations.
#[derive(Args, Debug)]
pub struct OtlpArgs {
    /// Send spans of sampled operations to this OpenTelemetry collector (OTLP over HTTP), such as
    /// `http://localhost:4318`.
    #[arg(long, value_name = "URL")]
    otlp: Option<String>,
    /// Trace one operation in N. Give all nodes the same number.
    #[arg(long, value_name = "N", default_value = "100", requires = "otlp")]
    otlp_sample: NonZeroU32,
}

impl OtlpArgs {
    /// Adds them to a node's tuning.
    pub fn tune(&self, tuning: Tuning) -> Result<Tuning, String> {
        match &self.otlp {
            Some(url) => tuning.with_otlp(url, self.otlp_sample),
            None => Ok(tuning),
        }
    }

    /// The same options for `chainring node`, if they are valid.
    pub fn for_nodes(&self) -> Result<Vec<String>, String> {
        self.tune(Tuning::default())?;
        let options =
            |url| [format!("--otlp={url}"), format!("--otlp-sample={}", self.otlp_sample)];
        Ok(self.otlp.iter().flat_map(options).collect())
    }
}
