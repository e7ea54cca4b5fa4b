//! Clients' requests. The result must not depend on how reads divide the bytes, and commands that
//! are encoded again must parse to the same words.

// The parser needs nothing else of the server, so including its source saves building that crate.
#[allow(dead_code)]
#[path = "../../server/src/resp/wire.rs"]
mod wire;

use crate::{Target, join};
use wire::{Bounds, Reader, WireError};

pub const TARGET: Target = Target { seeds, run };

const WIDE: Bounds = Bounds { bytes: 1 << 20, arguments: 1 << 16 };
const BOUNDS: [Bounds; 3] = [WIDE, Bounds::BEFORE_LOGIN, Bounds { bytes: 64, arguments: 4 }];

type Commands = Vec<Vec<Vec<u8>>>;

fn seeds() -> Vec<Vec<u8>> {
    let array = encode(&vec![vec![b"SET".into(), b"key".into(), b"a\r\nb".into()]; 2]);
    let inline = b"*0\r\n*-1\r\n\r\nSET \"a\\x41\\n\" 'b\\''\r\nPING\n";
    (0..6).flat_map(|mode| [join(mode, &[&array]), join(mode, &[inline])]).collect()
}

fn run(mode: u8, input: &[u8]) -> bool {
    let (bounds, chunk) = (BOUNDS[usize::from(mode % 3)], usize::from(mode / 3) + 1);
    let whole = parse(input, bounds, usize::MAX);
    assert_eq!(whole, parse(input, bounds, chunk));
    let (commands, error) = whole;
    let is_accepted = error.is_none() && !commands.is_empty();
    assert_eq!(parse(&encode(&commands), WIDE, usize::MAX), (commands, None));
    is_accepted
}

fn parse(input: &[u8], bounds: Bounds, chunk: usize) -> (Commands, Option<WireError>) {
    let (mut reader, mut commands) = (Reader::new(bounds), Commands::new());
    for bytes in input.chunks(chunk) {
        reader.borrow_spare();
        reader.space().extend_from_slice(bytes);
        while let Some(command) = reader.next().transpose() {
            let Ok(words) = command else { return (commands, command.err()) };
            assert!(words.iter().map(|word| word.len()).sum::<usize>() <= bounds.bytes);
            commands.push(words.into_iter().map(Vec::from).collect());
        }
        reader.rest();
    }
    (commands, None)
}

fn encode(commands: &Commands) -> Vec<u8> {
    let mut bytes = Vec::new();
    for words in commands {
        bytes.extend_from_slice(format!("*{}\r\n", words.len()).as_bytes());
        for word in words {
            bytes.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
        }
    }
    bytes
}
