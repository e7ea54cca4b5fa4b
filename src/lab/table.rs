//! Markdown tables with aligned columns, readable as plain text.

use chainring_proofs::checker::run::grouped;
use std::fmt;

/// A table. Numeric columns are right-aligned.
#[derive(Debug)]
pub struct Table {
    /// What the columns hold.
    pub heads: Vec<String>,
    /// The rows, each as long as the heads.
    pub rows: Vec<Vec<String>>,
}

impl Table {
    /// Whether a column holds words, and how wide it is.
    fn column(&self, column: usize) -> (bool, usize) {
        let cells = || self.rows.iter().map(|row| &row[column]);
        let is_words = cells().next().is_some_and(|cell| cell.starts_with(char::is_alphabetic));
        let widths = cells().chain([&self.heads[column]]).map(|cell| cell.chars().count());
        (is_words, widths.max().unwrap_or(0))
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns: Vec<_> = (0..self.heads.len()).map(|column| self.column(column)).collect();
        for (number, row) in std::iter::once(&self.heads).chain(&self.rows).enumerate() {
            for (cell, (is_words, width)) in row.iter().zip(&columns) {
                match is_words {
                    true => write!(f, "| {cell:width$} ")?,
                    false => write!(f, "| {cell:>width$} ")?,
                }
            }
            writeln!(f, "|")?;
            if number == 0 {
                for (is_words, width) in &columns {
                    let end = if *is_words { '-' } else { ':' };
                    write!(f, "|{}{end}", "-".repeat(width + 1))?;
                }
                writeln!(f, "|")?;
            }
        }
        Ok(())
    }
}

/// A number with its noun: `1 model`, `1,200 states`.
pub fn count(number: usize, noun: &str) -> String {
    format!("{} {noun}{}", grouped(number), if number == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_stand_below_each_other() {
        let row = |cells: [&str; 3]| cells.map(str::to_string).to_vec();
        let rows = vec![row(["1", "chain", "12,345"]), row(["16", "µs", "7"])];
        let table = Table { heads: row(["clients", "of", "n"]), rows };
        let text = "| clients | of    |      n |\n\
                    |--------:|-------|-------:|\n\
                    |       1 | chain | 12,345 |\n\
                    |      16 | µs    |      7 |\n";
        assert_eq!(table.to_string(), text);
    }
}
