//! Guided runs: a write, a read, a failure and a join, in the real actors of each protocol.
//!
//! A run's file begins with the name of its model. Each further paragraph is a chapter's heading
//! after `# `, or one page. A page's lines that begin with `> ` are its steps, as a
//! [schedule](chainring_proofs::checker::schedule), which names steps by what they are and not by
//! number. Its other lines say what those steps did.

use super::address::{self, INDEX};
use super::state::{STYLE, figure};
use super::taken::{self, prose};
use crate::lab::overview;
use crate::lab::page::{Page, escaped};
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::runs::Variant;

/// The guided runs, by protocol.
const TOURS: [(&str, &str); 2] =
    [("chain", include_str!("tours/chain.txt")), ("ring", include_str!("tours/ring.txt"))];

/// Lets the arrow keys turn the page.
const KEYS: &str = "<script>onkeydown = (event) => event.altKey || event.metaKey || document\
    .querySelector(`[rel=${{ArrowLeft: 'prev', ArrowRight: 'next'}[event.key]}]`)?.click()\
    </script>";

/// One page of a guided run.
struct Stop {
    chapter: &'static str,
    schedule: String,
    text: String,
}

/// Returns the page of a route such as `chain/3`. Pages count from 1.
pub fn page(route: &str) -> Result<String, String> {
    let (protocol, number) =
        route.trim_end_matches('/').split_once('/').unwrap_or((route.trim_end_matches('/'), "1"));
    let file = TOURS.iter().find(|(name, _)| *name == protocol).map(|(_, file)| *file);
    let (model, stops) = parse(file.ok_or("The guided runs are /tour/chain and /tour/ring.")?);
    let number = number.parse().ok().filter(|it| (1..=stops.len()).contains(it));
    let number = number.ok_or_else(|| format!("This run has the pages 1 to {}.", stops.len()))?;
    let variant = address::variant(model, None)?;
    // Only the whole run shows which actor crashes, and that decides the first state.
    let whole = follow(&variant, &stops)?;
    let [from, upto] = [number - 1, number].map(|pages| follow(&variant, &stops[..pages]));
    let (from, upto) = (from?.len(), upto?.len());
    let path = whole[..upto].join("/");
    let state = variant.inspect(&path).ok_or("This run cannot be replayed.")?;
    let (now, before) = (&state.overviews[upto - 1], &state.overviews[from - 1]);
    let steps = &state.taken[from - 1..];
    let mut page = Page::wide(&format!("A guided run of the {protocol}"));
    page.raw(&format!(
        "{STYLE}<nav><a href=\"{INDEX}\">All models</a> <a href=\"{}\">Choose your own steps from \
         here</a></nav><div class=\"beside tour\"><main>{}{}</main><section>{}\
         <p class=\"story\">{}</p>{}</section></div>{}{KEYS}",
        escaped(&address::page(&variant, &path)),
        overview::draw(now, before, &state.sight.picture),
        figure(&state.sight.picture),
        navigation(protocol, &stops, number),
        prose(&stops[number - 1].text),
        if steps.is_empty() { String::new() } else { taken::explain(steps) },
        taken::sources(steps)
    ));
    Ok(page.finish())
}

/// Returns a file's model and pages.
fn parse(file: &'static str) -> (&'static str, Vec<Stop>) {
    let (model, pages) = file.split_once("\n\n").unwrap_or_default();
    let (mut chapter, mut stops) = ("", Vec::new());
    for paragraph in pages.split("\n\n") {
        if let Some(heading) = paragraph.strip_prefix("# ") {
            chapter = heading;
            continue;
        }
        let steps: Vec<_> = paragraph.lines().filter_map(|it| it.strip_prefix("> ")).collect();
        let text: Vec<_> = paragraph.lines().filter(|it| !it.starts_with("> ")).collect();
        stops.push(Stop { chapter, schedule: steps.join("\n"), text: text.join(" ") });
    }
    (model, stops)
}

/// Takes the steps of these pages, and returns the parts of their path.
fn follow(variant: &Variant, stops: &[Stop]) -> Result<Vec<String>, String> {
    let schedule: Vec<_> = stops.iter().map(|stop| &*stop.schedule).collect();
    let followed = variant.system().follow(None, &schedule.join("\n"), None);
    followed.stuck.map_or(Ok(followed.trace.path.split('/').map(String::from).collect()), Err)
}

/// Links to each chapter, and to the pages before and after page `number`.
fn navigation(protocol: &str, stops: &[Stop], number: usize) -> String {
    let link = |to: usize, attribute: &str, text: &str| match (1..=stops.len()).contains(&to) {
        true => format!("<a href=\"/tour/{protocol}/{to}\" {attribute}>{text}</a>"),
        false => format!("<span>{text}</span>"),
    };
    let firsts = (0..stops.len()).filter(|n| *n == 0 || stops[n - 1].chapter != stops[*n].chapter);
    let chapters = firsts.map(|n| {
        let is_current = stops[n].chapter == stops[number - 1].chapter;
        link(n + 1, if is_current { "aria-current=\"step\"" } else { "" }, stops[n].chapter)
    });
    format!(
        "<p class=\"chapters\">{}</p><p class=\"turn\">{} <small>{number} of {}</small> {}</p>",
        chapters.collect::<String>(),
        link(number - 1, "rel=\"prev\"", "← Back"),
        stops.len(),
        link(number + 1, "rel=\"next\"", "Next →")
    )
}
