//! The translator refuses code whose meaning it would get wrong, and steps that are not local.

#![allow(dead_code, reason = "the build script uses the rest of these modules")]

#[path = "../build/locality.rs"]
mod locality;
#[path = "../build/source.rs"]
mod source;
#[path = "../src/term.rs"]
mod term;
#[path = "../build/translate.rs"]
mod translate;

const STATE: &str = "
    sorts! { Node: Eq, Index: Ord, }
    struct State {
        limit: Given<Index>, watched: Arbitrary<Index>,
        last: Local<Map<Node, Index>>, log: Local<Map<(Node, Index), bool>>,
        sent: Sent<Map<Node, bool>>, ack: Sent<Index>,
        seen: Ghost<bool>, extra: Auxiliary<bool>,
    }";

/// Returns the translator's error message, or an empty string if it accepts the code.
fn complaint(code: &str, proof: &str) -> String {
    let source = source::Source::parse(&format!("{STATE}\n{code}"), proof);
    source.and_then(|source| translate::translate(&source).map(drop)).err().unwrap_or_default()
}

fn block(heading: &str, function: &str) -> String {
    format!("/// # {heading}\nimpl State {{ {function} }}")
}

fn step(comment: &str, body: &str) -> String {
    let signature = "fn step(&mut self, me: Node, you: Node, i: Index) -> Step";
    block("Steps", &format!("/// {comment}\n{signature} {{ {body} Ok(()) }}"))
}

#[test]
fn a_local_step_passes_and_may_declare_no_exception() {
    let body = r#"
        self.need("rule", self.sent[you] && !(self.ack < i))?;
        for j in self.each::<Index>() { self.log[(me, j)] &= j <= i; }
        self.sent[me] |= i < self.limit;
        self.ack = max(self.ack, self.last[me]);"#;
    assert_eq!(complaint(&step("", body), ""), "");
    assert!(complaint(&step("Not local: `ack`.", body), "").contains("comment names {\"ack\"}"));
}

#[test]
fn a_step_that_is_not_local_has_to_say_so() {
    for (field, body) in [
        ("last", "self.last[me] = self.last[you];"),
        ("last", "self.last[you] = i;"),
        ("last", r#"self.need("rule", self.all(|me: Node| self.last[me] == i))?;"#),
        ("sent", r#"self.need("rule", !self.sent[you])?;"#),
        ("sent", r#"let got = self.sent[you]; self.need("rule", implies(got, false))?;"#),
        ("sent", "if self.sent[you] { self.last[me] = i; }"),
        ("sent", "self.sent[me] = false;"),
        ("sent", "self.sent[me] |= !self.sent[you];"),
        ("ack", r#"self.need("rule", self.ack <= i)?;"#),
        ("ack", r#"self.need("rule", self.ack == i)?;"#),
        ("ack", "self.last[me] = self.ack;"),
        ("ack", "self.log[(me, self.ack)] = true;"),
        ("ack", "self.ack = min(self.ack, i);"),
    ] {
        let why = complaint(&step("", body), "");
        assert!(why.contains(&format!("not local in {{\"{field}\"}}")), "{body}: {why}");
        assert_eq!(complaint(&step(&format!("Not local: `{field}`."), body), ""), "");
    }
}

#[test]
fn code_outside_the_subset_is_refused() {
    for (wanted, body) in [
        ("guards must come", r#"self.last[me] = i; self.need("rule", true)?;"#),
        ("guards must come", r#"if me == you { self.need("rule", true)?; }"#),
        ("subset", r#"self.need("rule", false);"#),
        ("subset", "self.last[me] = i + i;"),
        ("subset", "self.last[me] = Index(1);"),
        ("subset", "if me == you { return Ok(()); }"),
        ("subset", "let mut j = i;"),
        ("subset", "let both = me == you && { self.last[me] = i; true };"),
        ("subset", "#[cfg(test)] { self.last[me] = i; }"),
        ("subset", "self.step(me, you, i);"),
        ("iterations", "for j in self.each::<Index>() { self.last[me] = j; }"),
        ("iterations", "for j in self.each::<Index>() { self.log[(me, j)] = !self.log[(me, i)]; }"),
        ("`limit` is Given", "self.limit = i;"),
        ("`watched` is Arbitrary", "self.last[me] = self.watched;"),
        ("`seen` is Ghost", r#"self.need("rule", self.seen)?;"#),
    ] {
        let why = complaint(&step("", body), "");
        assert!(why.contains(wanted), "{body}: {why}");
    }
    let axiom = block("Axioms", "fn quiet(&self, node: Node) -> bool { !self.sent[node] }");
    assert!(complaint(&axiom, "").contains("`sent` is Sent"));
    assert!(complaint(&step("", "").replace("Steps", "Definitions"), "").contains("not be proved"));
    assert!(complaint("fn max() {}", "").contains("subset"));
    assert!(complaint(&block("Definitions", "fn all(&self) {}"), "").contains("hides"));
}

#[test]
fn a_proof_cannot_change_what_is_proved() {
    let note = |body: &str| {
        let proof = block("Definitions", &format!("fn note_it(&mut self, me: Node) {{ {body} }}"));
        complaint(&step("", "self.note_it(me);"), &proof)
    };
    assert_eq!(note("self.extra = self.seen;"), "");
    assert!(note("self.seen = false;").contains("`seen` is Ghost"));
    assert!(note("self.sent[me] = true;").contains("`sent` is Sent"));
    let claim = |body: &str| block("Claims", &format!("fn claim(&self) -> bool {{ {body} }}"));
    let fine = "fn is_fine(&self) -> bool { true }";
    assert!(complaint(&claim("self.extra"), "").contains("`extra` is Auxiliary"));
    assert!(complaint(&claim("self.is_fine()"), &block("Definitions", fine)).contains("belongs"));
    assert!(complaint("", &block("Axioms", fine)).contains("no heading"));
}
