use fusee::{Ctx, Result, Step, Timestamp, Workflow};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::Duration;

pub const OVERDUE: Workflow<Invoice, Invoice> = Workflow::new("overdue");
pub const EXPORT: Workflow<PathBuf, PathBuf> = Workflow::new("export");

// begin values/types
#[derive(Debug, Serialize, Deserialize)]
pub struct Invoice {
    pub items: Vec<String>,
    pub cents: u64,
    pub due: Timestamp,
}

async fn extend(_: Step, invoice: Invoice) -> Result<Invoice> {
    let due = Timestamp(invoice.due.0 + Duration::from_hours(7 * 24));
    Ok(Invoice { cents: invoice.cents + 250, due, ..invoice })
}

pub async fn overdue(ctx: Ctx, invoice: Invoice) -> Result<Invoice> {
    ctx.step("extend", extend, &invoice).await
}
// end values/types

// begin values/converter
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Fraction(i64, i64);

impl From<Fraction> for String {
    fn from(Fraction(numerator, denominator): Fraction) -> Self {
        format!("{numerator}/{denominator}")
    }
}

impl TryFrom<String> for Fraction {
    type Error = fusee::Error;

    fn try_from(text: String) -> Result<Self> {
        let (numerator, denominator) = text.split_once('/').ok_or("not a fraction")?;
        Ok(Self(numerator.parse()?, denominator.parse()?))
    }
}
// end values/converter

// begin values/field
#[derive(Debug, Serialize, Deserialize)]
pub struct Customer {
    name: String,
    phone: Option<String>, // Older runs have stored no phone.
}
// end values/field

// begin values/large
async fn render(step: Step, folder: PathBuf) -> Result<PathBuf> {
    step.spawn_blocking(move |_| {
        let path = folder.join("export.csv");
        std::fs::write(&path, "tea,990\n".repeat(1_000_000))?;
        Ok(path)
    })
    .await
}

pub async fn export(ctx: Ctx, folder: PathBuf) -> Result<PathBuf> {
    ctx.step("render", render, &folder).await
}
// end values/large
