//! Executes commands without a key, which need no other node.

use crate::node::inputs::InputSource;
use crate::resp::Run;
use crate::tasks::spawn_blocking;
use chainring_commands::register::Register;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::UnboundedReceiver;

/// A run that takes longer than this may have used much memory.
const LONG: Duration = Duration::from_millis(5);

/// Executes the commands from `runs` in order, until the channel closes. They run on another
/// thread, since a script may take long.
pub(super) async fn execute_all(source: Arc<InputSource>, mut runs: UnboundedReceiver<Run>) {
    let mut arrived = Vec::new();
    while runs.recv_many(&mut arrived, usize::MAX).await > 0 {
        let (source, runs) = (Arc::clone(&source), std::mem::take(&mut arrived));
        // After a panic, the clients notice that their replies were dropped.
        _ = spawn_blocking(move || runs.into_iter().for_each(|run| execute(&source, run))).await;
    }
}

fn execute(source: &InputSource, run: Run) {
    let began = Instant::now();
    let scripts: Vec<_> = run.scripts.iter().map(|script| &script[..]).collect();
    let (_, replies) = source
        .with_inputs(|inputs| Register::default().execute_with(inputs, &[&run.bytes], &scripts));
    drop(run.reply_to.send(Ok(replies.concat().into())));
    if began.elapsed() > LONG {
        chainring_runtime::allocator::release();
    }
}
