//! The page of the proved claims, from the specifications.

use chainring_spec::Specification;

const HEAD: &str = "\
# Claims

`cargo xtask regen reference` writes this page from the code. `chainring prove` shows each claim of
its specification at any size. [Proofs](../proofs.md) has the assumptions, and says what is not
proved.
";

fn section(specification: &Specification) -> String {
    let sentence = |name| specification.sentence(name).expect(name);
    let row = |claim| format!("| `{claim}` | {} |\n", sentence(claim));
    let rows = String::from_iter(specification.claims().into_iter().map(row));
    let name = specification.name();
    format!("\n## {name}\n\n{}\n\n| claim | meaning |\n|---|---|\n{rows}", sentence(name))
}

#[test]
fn the_page_lists_each_claim() {
    let sections = String::from_iter(Specification::all().iter().map(section));
    super::hold("claims.md", &format!("{HEAD}{sections}"));
}
