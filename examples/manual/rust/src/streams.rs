use crate::services::charge;
use fusee::{Client, Ctx, Result, Step, Stream, Workflow};

pub const BOOKING: Workflow<(), ()> = Workflow::new("booking");
pub const CHAT: Workflow<String, ()> = Workflow::new("chat");

/// Stands for a language model, whose first answer breaks off.
fn ask_model(step: &Step, question: &str) -> [Result<String>; 2] {
    let rest = match step.attempt() {
        1 => Err(format!("no answer to {question:?}").into()),
        _ => Ok("the train.".into()),
    };
    [Ok("Take ".into()), rest]
}

// begin streams/write
const PROGRESS: Stream<String> = Stream::new("progress");

pub async fn booking(ctx: Ctx, (): ()) -> Result<()> {
    ctx.write(PROGRESS, &"charging".into());
    ctx.step("charge", charge, &990).await?;
    ctx.write(PROGRESS, &"booked".into());
    Ok(())
}
// end streams/write

pub async fn follow(client: &Client) -> Result<()> {
    // begin streams/read
    let mut reader = client.get(BOOKING, "booking-1").read(PROGRESS, 0);
    while let Some(entry) = reader.next().await? {
        if let Some(item) = entry.item {
            println!("{item}");
        }
    }
    // end streams/read
    Ok(())
}

pub async fn show_latest(client: &Client) -> Result<()> {
    // begin streams/latest
    println!("{}", client.get(BOOKING, "booking-1").latest(PROGRESS).await?);
    // end streams/latest
    Ok(())
}

// begin streams/step
const TOKENS: Stream<String> = Stream::new("tokens");

async fn answer(step: Step, question: String) -> Result<()> {
    for token in ask_model(&step, &question) {
        step.write(TOKENS, &token?).await?;
    }
    Ok(())
}

pub async fn chat(ctx: Ctx, question: String) -> Result<()> {
    ctx.step("answer", answer, &question).attempts(3).await
}
// end streams/step

// begin streams/restarts
pub async fn read_answer(client: &Client) -> Result<String> {
    let mut reader = client.get(CHAT, "chat-1").read(TOKENS, 0);
    let mut kept = Vec::new();
    while let Some(entry) = reader.next().await? {
        match entry.item {
            Some(_) => kept.push(entry),
            None => kept.retain(|earlier| !entry.voids(earlier)), // a restart marker
        }
    }
    Ok(kept.into_iter().filter_map(|entry| entry.item).collect())
}
// end streams/restarts
