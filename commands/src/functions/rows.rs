//! How libraries and their functions are stored. **This is a stored format.**
//!
//! | row key in `Parts` | value |
//! |---|---|
//! | `L`, a library's name | the SHA-1 of its code (40 hex digits), and the code |
//! | `F`, a function's name in lower case | its flags (1), its library and its name (each behind its length, 4), and, if it has one, its description likewise |

use crate::buffer::Cursor;
use crate::codec::{Reader, put_bytes};
use crate::context::Context;
use crate::error::{Error, Result};
use crate::import_guard::LIBRARIES;
use crate::layout::{FUNCTION, LIBRARY};
use crate::rows::{Bytes, Table};
use crate::scripts::{is_name, script_sha};

pub(crate) struct Library {
    pub name: Vec<u8>,
    pub sha: [u8; 40],
    row: Bytes,
}

pub(super) struct Function {
    pub library: Vec<u8>,
    pub name: Vec<u8>,
    pub description: Option<Vec<u8>>,
    /// A bit for each of [`FLAG_NAMES`](crate::scripts::FLAG_NAMES).
    pub flags: u8,
}

fn get(context: &mut Context, kind: u8, name: &[u8]) -> Result<Option<Bytes>> {
    if !is_name(name) {
        return Ok(None);
    }
    Ok(context.buffer.get(Table::Parts, &[&[kind], name].concat())?.map(|row| row.value))
}

fn write(context: &mut Context, kind: u8, name: &[u8], value: Option<Bytes>) -> Result<()> {
    context.buffer.write(Table::Parts, &[&[kind], name].concat(), value)
}

fn all(context: &mut Context, kind: u8) -> Result<Vec<(Bytes, Bytes)>> {
    let mut rows = Cursor::prefixed(Table::Parts, &[kind]);
    std::iter::from_fn(|| rows.next(&mut context.buffer).transpose()).collect()
}

/// Returns the name of the library that a function's row belongs to.
pub(crate) fn library_of(row: &[u8]) -> Result<Vec<u8>> {
    Function::decode(row).map(|function| function.library)
}

impl Library {
    pub fn new(name: &[u8], code: &[u8]) -> Library {
        let sha = script_sha(code);
        Library { name: name.into(), sha, row: [&sha, code].concat().into() }
    }

    fn decode(name: &[u8], row: Bytes) -> Result<Library> {
        Ok(Library { name: name.into(), sha: *row.first_chunk().ok_or(Error::CORRUPT)?, row })
    }

    pub fn code(&self) -> &[u8] {
        &self.row[self.sha.len()..]
    }

    pub fn find(context: &mut Context, name: &[u8]) -> Result<Option<Library>> {
        context.note_use(LIBRARIES, name)?;
        get(context, LIBRARY, name)?.map(|row| Library::decode(name, row)).transpose()
    }

    pub fn all(context: &mut Context) -> Result<Vec<Library>> {
        all(context, LIBRARY)?.into_iter().map(|(key, row)| Self::decode(&key[1..], row)).collect()
    }

    pub fn save(&self, context: &mut Context) -> Result<()> {
        context.note_write(LIBRARIES, &self.name, [None; 2])?;
        write(context, LIBRARY, &self.name, Some(self.row.clone()))
    }

    /// Deletes the library with its functions.
    pub fn delete(&self, context: &mut Context) -> Result<()> {
        for function in Function::all(context)?.iter().filter(|it| it.library == self.name) {
            write(context, FUNCTION, &function.name.to_ascii_lowercase(), None)?;
        }
        context.note_write(LIBRARIES, &self.name, [None; 2])?;
        write(context, LIBRARY, &self.name, None)
    }
}

impl Function {
    fn decode(row: &[u8]) -> Result<Function> {
        let mut reader = Reader(row);
        let flags = reader.u8().ok_or(Error::CORRUPT)?;
        let mut next = || reader.bytes().map(Vec::from);
        let (library, name) = next().zip(next()).ok_or(Error::CORRUPT)?;
        Ok(Function { library, name, description: next(), flags })
    }

    pub fn find(context: &mut Context, name: &[u8]) -> Result<Option<Function>> {
        get(context, FUNCTION, &name.to_ascii_lowercase())?.as_deref().map(Self::decode).transpose()
    }

    pub fn all(context: &mut Context) -> Result<Vec<Function>> {
        all(context, FUNCTION)?.iter().map(|(_, row)| Function::decode(row)).collect()
    }

    pub fn save(&self, context: &mut Context) -> Result<()> {
        let mut row = vec![self.flags];
        for text in [&self.library, &self.name].into_iter().chain(&self.description) {
            put_bytes(&mut row, text);
        }
        write(context, FUNCTION, &self.name.to_ascii_lowercase(), Some(row.into()))
    }
}
