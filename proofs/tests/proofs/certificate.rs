//! Tests of valid and invalid certificates.

use chainring_model::Mechanism;
use chainring_proofs::certificate::{Certificate, Sample, opening, read};
use chainring_proofs::simulate::dice::SeededRng;
use chainring_proofs::{catalogue, mutants};

/// An audit sample that includes every state.
const ALL: Sample = Sample { in_a_million: 1_000_000, seed: 0 };

/// Small models of several families, covering multiple initial states, message loss and crash
/// points.
const SMALL: [&str; 7] = [
    "chain-one",
    "chain-lossy",
    "ring-crash-gateway",
    "ring-torn",
    "members-join",
    "disks-new",
    "copies-lax",
];

fn certificate(model: &str) -> Certificate {
    Certificate::of(&catalogue::find(model).expect("it is in the catalogue")).expect("of states")
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_was_written_is_verified() {
    for name in SMALL {
        let file = [opening(), certificate(name).to_bytes()].concat();
        let (_, certificates) = read(&file).expect("it was written");
        let [certificate] = &certificates[..] else { panic!("it is one") };
        let verify = |sample| {
            let confirmed = certificate.verify(None, sample);
            confirmed.unwrap_or_else(|fault| panic!("{name}: {fault}"))
        };
        let entry = catalogue::find(name).expect("it is in the catalogue");
        let (report, confirmed) = (entry.run(None, &Default::default()), verify(None));
        assert_eq!(confirmed.states, report.unique_states, "{name}");
        assert_eq!(confirmed.always + confirmed.sometimes, report.properties.len(), "{name}");
        assert_eq!(verify(Some(ALL)).states, confirmed.states, "{name}");
        let few = verify(Some(Sample { in_a_million: 100_000, seed: 7 })).states;
        assert!((1..confirmed.states / 2).contains(&few), "{name}: {few}");
    }
}

/// The real protocol's certificate fails for each mutant that the same model catches.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_certificate_fails_for_every_mutant_that_its_model_shows() {
    const MODELS: [&str; 16] = [
        "chain-reads",
        "chain-lossy",
        "chain-resume",
        "chain-full",
        "chain-silent",
        "copies-lax",
        "sync-lost",
        "grow-old",
        "grow-late",
        "grow-empty",
        "return-away",
        "return-other",
        "ring-crash-gateway",
        "ring-repair",
        "ring-give-up-one",
        "disks-new",
    ];
    let all = mutants::all();
    for model in MODELS {
        let certificate = certificate(model);
        let shown: Vec<_> = all.iter().filter(|mutant| mutant.entry.name == model).collect();
        assert!(!shown.is_empty(), "{model} shows none");
        for (mutant, sample) in
            shown.iter().flat_map(|mutant| [(mutant, None), (mutant, Some(ALL))])
        {
            let confirmed = certificate.verify(Some(mutant.lacks), sample);
            assert!(confirmed.is_err(), "{model} without {}, {sample:?}", mutant.lacks.mutant());
        }
    }
}

#[test]
fn a_certificate_of_saves_first_is_none_of_sends_first() {
    let mut torn = certificate("ring-torn");
    torn.heading.model = "chain-torn".to_string();
    let fault = torn.verify(Some(Mechanism::SaveThenSend), None).expect_err("of another model");
    assert!(fault.what.ends_with("crashes within steps, sends first"), "{fault}");
}

/// An error describes the offending step and gives the path to it.
#[test]
fn a_fault_names_the_step_and_the_way() {
    let fault = certificate("chain-full").verify(Some(Mechanism::WindowBound), None);
    let fault = fault.expect_err("a window without a bound has more states");
    assert!(fault.what.starts_with("after r0 > r0: WriteBatch"), "{fault}");
    assert!(fault.what.ends_with("the certificate lacks this state"), "{fault}");
    let path = fault.path.as_ref().expect("it is somewhere");
    assert!(path.starts_with("0/") && path.split('/').all(|it| it.parse::<u8>().is_ok()), "{path}");
}

/// Changing a byte of a certificate makes verification fail, unless the change selects another
/// action that leads to the same state, or only overstates the distance to a finished state.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_changed_byte_fails() {
    for name in ["chain-one", "chain-lossy", "members-join", "chain-reads"] {
        // Use a separate random generator per model, so that one model's size does not affect
        // another's test.
        let mut rng = SeededRng::new(1);
        let file = [opening(), certificate(name).to_bytes()].concat();
        let mut lines = file.split_inclusive(|byte| *byte == b'\n');
        let (first, heading) = (lines.next().expect("a line"), lines.next().expect("a line"));
        let told: serde_json::Value = serde_json::from_slice(heading).expect("it is JSON");
        let length = |section: usize| told["bytes"][section].as_u64().expect("a number") as usize;
        let start = first.len() + heading.len();
        let mut passed = 0;
        for place in start..start + length(0) + length(1) {
            let mut changed = file.clone();
            changed[place] ^= 1 << rng.below(8);
            let (_, certificates) = read(&changed).expect("its lengths are as they were");
            passed += usize::from(certificates[0].verify(None, None).is_ok());
        }
        assert!(passed <= 1, "{name}: {passed} changes pass");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_bytes_make_a_verifier_panic_or_work_for_long() {
    let file = [opening(), certificate("chain-lossy").to_bytes()].concat();
    let verify = |bytes: &[u8]| {
        let (_, certificates) = read(bytes)?;
        for sample in [None, Some(ALL)] {
            for certificate in &certificates {
                certificate.verify(None, sample).map_err(|fault| fault.to_string())?;
            }
        }
        Ok::<_, String>(certificates.len())
    };
    assert_eq!(verify(&file), Ok(1));
    for end in 1..file.len() {
        let whole_lines = verify(&file[..end]).is_ok_and(|count| count > 0);
        assert!(!whole_lines, "the first {end} bytes pass");
    }
    let mut rng = SeededRng::new(2);
    for _ in 0..2_000 {
        let mut changed = file.clone();
        for _ in 0..1 + rng.below(4) {
            let place = rng.below(changed.len() as u64) as usize;
            changed[place] = rng.below(256) as u8;
        }
        let _ = verify(&changed); // must not panic or hang
    }
    let text = String::from_utf8_lossy(&file).into_owned();
    for (said, instead) in [
        ("\"states\":1", "\"states\":90071992547409931"),
        ("\"width\":", "\"width\":18446744073709551615, \"width\":"),
        ("\"bytes\":[", "\"bytes\":[18446744073709551615,"),
        ("\"model\":\"chain-lossy\"", "\"model\":\"chain-lossier\""),
        ("\"model\":\"chain-lossy\"", "\"model\":\"ends-chain\""),
        ("\"model\":\"chain-lossy\"", "\"model\":\"\\u001b[2J\""),
        ("\"certificates\":1", "\"certificates\":2"),
    ] {
        assert!(text.contains(said), "{said}");
        let place = file.windows(said.len()).position(|it| it == said.as_bytes()).expect("there");
        let changed = [&file[..place], instead.as_bytes(), &file[place + said.len()..]].concat();
        assert!(verify(&changed).is_err(), "{instead}");
    }
}
