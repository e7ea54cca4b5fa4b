//! The 16,384 registers of a HyperLogLog, their two encodings, and the estimate.

use std::collections::BTreeMap;

const INDEX_BITS: u32 = 14;
const COUNT: usize = 1 << INDEX_BITS;

/// The bits of a hash that are left for a register's value.
const VALUE_BITS: usize = 64 - INDEX_BITS as usize;

pub(super) const DENSE_BYTES: usize = COUNT * 6 / 8;

/// The longest sparse encoding: Redis's default `hll-sparse-max-bytes`, less the header.
const SPARSE_BYTES: usize = 3000 - 16;

/// The largest value that the sparse encoding can hold.
const SPARSE_VALUE: u8 = 32;

pub(super) enum Registers {
    /// Those that are not 0. They are encoded as runs, with each number one too small: `00nnnnnn`
    /// or `01nnnnnn nnnnnnnn` for n zeros, and `1vvvvvnn` for n times the value v.
    Sparse(BTreeMap<usize, u8>),
    /// Six bits each, starting with the lowest bits of the first byte.
    Dense(Vec<u8>),
}

impl Default for Registers {
    fn default() -> Self {
        Registers::Sparse(BTreeMap::new())
    }
}

impl Registers {
    pub fn from_sparse(bytes: &[u8]) -> Option<Self> {
        let (mut set, mut index) = (Vec::new(), 0);
        let mut bytes = bytes.iter().map(|byte| usize::from(*byte));
        while let Some(byte) = bytes.next() {
            index += 1 + match byte >> 6 {
                0 => byte,
                1 => (byte & 63) << 8 | bytes.next()?,
                _ => {
                    let value = (byte >> 2 & 31) as u8 + 1;
                    set.extend((index..=index + (byte & 3)).map(|index| (index, value)));
                    byte & 3
                }
            };
            if index > COUNT {
                return None;
            }
        }
        (index == COUNT).then(|| Registers::Sparse(set.into_iter().collect()))
    }

    /// Returns whether the encoding is sparse, and its bytes.
    pub fn encode(self) -> (bool, Vec<u8>) {
        match self {
            Registers::Dense(bytes) => (false, bytes),
            Registers::Sparse(ref set) => match sparse(set) {
                Some(bytes) => (true, bytes),
                None => self.to_dense().encode(),
            },
        }
    }

    fn to_dense(&self) -> Registers {
        let mut dense = Registers::Dense(vec![0; DENSE_BYTES]);
        self.each(|index, value| _ = dense.raise(index, value));
        dense
    }

    /// Visits at least the registers that are not 0.
    fn each(&self, mut visit: impl FnMut(usize, u8)) {
        match self {
            Registers::Sparse(set) => set.iter().for_each(|(index, value)| visit(*index, *value)),
            Registers::Dense(bytes) => (0..COUNT).for_each(|index| {
                visit(index, (group(bytes, index) >> (index % 4 * 6) & 63) as u8);
            }),
        }
    }

    /// Makes a register at least `value`, and says whether that has changed it.
    fn raise(&mut self, index: usize, value: u8) -> bool {
        match self {
            Registers::Sparse(set) => {
                let old = set.entry(index).or_default();
                std::mem::replace(old, value.max(*old)) < value
            }
            Registers::Dense(bytes) => {
                let (old, shift) = (group(bytes, index), index % 4 * 6);
                let new = old.max(old & !(63 << shift) | u32::from(value) << shift);
                bytes[index / 4 * 3..][..3].copy_from_slice(&new.to_le_bytes()[..3]);
                new > old
            }
        }
    }

    /// Adds an element, and says whether a register has changed.
    pub fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur_hash_64a(element);
        let zeros = (hash >> INDEX_BITS | 1 << VALUE_BITS).trailing_zeros();
        self.raise(hash as usize % COUNT, zeros as u8 + 1)
    }

    pub fn merge(&mut self, other: &Registers) {
        if let (Registers::Sparse(_), Registers::Dense(_)) = (&*self, other) {
            *self = self.to_dense();
        }
        other.each(|index, value| _ = self.raise(index, value));
    }

    /// Applies the improved estimator of Otmar Ertl, "New cardinality estimation algorithms for
    /// HyperLogLog sketches" (2017), algorithm 6.
    pub fn estimate(&self) -> u64 {
        let (mut histogram, all) = ([0.0; 64], COUNT as f64);
        self.each(|_, value| histogram[usize::from(value)] += 1.0);
        let zeros = all - histogram[1..].iter().sum::<f64>();
        let top = all * tau((all - histogram[VALUE_BITS + 1]) / all);
        let sum = histogram[1..=VALUE_BITS].iter().rfold(top, |sum, count| (sum + count) * 0.5);
        let alpha = 0.5 / std::f64::consts::LN_2;
        (alpha * all * all / (sum + all * sigma(zeros / all))).round() as u64
    }
}

/// Reads the three bytes that a register shares with three others.
fn group(bytes: &[u8], index: usize) -> u32 {
    let at = index / 4 * 3;
    u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], 0])
}

/// Returns the sparse encoding, unless a value is too large for it or it is too long.
fn sparse(set: &BTreeMap<usize, u8>) -> Option<Vec<u8>> {
    let zeros = |out: &mut Vec<u8>, count: usize| match count {
        0 => {}
        1..=64 => out.push(count as u8 - 1),
        _ => out.extend((0x4000 | (count as u16 - 1)).to_be_bytes()),
    };
    let (mut out, mut next) = (Vec::new(), 0);
    for (&index, &value) in set {
        let run = (value <= SPARSE_VALUE).then(|| 0x80 | (value - 1) << 2)?;
        zeros(&mut out, index - next);
        match out.last_mut() {
            Some(last) if index == next && (run..run + 3).contains(last) => *last += 1,
            _ => out.push(run),
        }
        next = index + 1;
    }
    zeros(&mut out, COUNT - next);
    (out.len() <= SPARSE_BYTES).then_some(out)
}

/// Adds terms to `sum` until they no longer change it.
fn series(mut sum: f64, mut term: impl FnMut() -> f64) -> f64 {
    loop {
        let next = sum + term();
        if next == sum {
            return sum;
        }
        sum = next;
    }
}

fn sigma(mut x: f64) -> f64 {
    let mut factor = 0.5;
    series(x, || {
        (x, factor) = (x * x, factor * 2.0);
        x * factor
    })
}

fn tau(mut x: f64) -> f64 {
    let mut factor = 1.0;
    series(1.0 - x, || {
        (x, factor) = (x.sqrt(), factor * 0.5);
        -(1.0 - x) * (1.0 - x) * factor
    }) / 3.0
}

/// Computes Austin Appleby's MurmurHash64A with Redis's seed. It is part of the stored format.
fn murmur_hash_64a(bytes: &[u8]) -> u64 {
    let multiply = |number: u64| number.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let fold = |number: u64| number ^ number >> 47;
    let (blocks, rest) = bytes.as_chunks();
    let blocks = blocks.iter().map(|block| multiply(fold(multiply(u64::from_le_bytes(*block)))));
    let rest = rest.iter().rev().map(|byte| u64::from(*byte)).reduce(|high, low| high << 8 | low);
    let seed = 0xadc8_3b19 ^ multiply(bytes.len() as u64);
    fold(multiply(fold(blocks.chain(rest).fold(seed, |hash, block| multiply(hash ^ block)))))
}
