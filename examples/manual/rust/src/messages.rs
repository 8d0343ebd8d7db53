use crate::services::{notify, reserve};
use fusee::options::Reuse;
use fusee::{Client, CompletionToken, Ctx, Query, Result, Signal, Step, Update, Workflow, kind};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

pub const EXPENSE: Workflow<(), String> = Workflow::new("expense");
pub const BATCH: Workflow<(), Vec<String>> = Workflow::new("batch");
pub const DELIVERY: Workflow<(), ()> = Workflow::new("delivery");
pub const CART: Workflow<(), Vec<String>> = Workflow::new("cart");
pub const SIGNUP: Workflow<(), bool> = Workflow::new("signup");

// begin messages/wait
pub const APPROVED: Signal<bool> = Signal::new("approved");

pub async fn expense(ctx: Ctx, (): ()) -> Result<String> {
    Ok(match ctx.wait_for(APPROVED).timeout(Duration::from_hours(3 * 24)).await? {
        Some(true) => "paid".into(),
        Some(false) => "rejected".into(),
        None => "expired".into(),
    })
}
// end messages/wait

pub async fn approve(client: &Client) -> Result<()> {
    // begin messages/send
    client.get(EXPENSE, "expense-1").signal(APPROVED, &true).id("click-1").await?;
    // end messages/send
    Ok(())
}

// begin messages/handler
const ADDED: Signal<String> = Signal::new("added");

pub async fn batch(ctx: Ctx, (): ()) -> Result<Vec<String>> {
    let items = Rc::new(RefCell::new(Vec::new()));
    let shared = items.clone();
    ctx.on_signal(ADDED, async move |item| {
        shared.borrow_mut().push(item);
        Ok(())
    });
    ctx.condition(|| items.borrow().len() >= 3).await?;
    Ok(items.take())
}
// end messages/handler

pub async fn add(client: &Client, item: String) -> Result<()> {
    // begin messages/with-start
    client.start(BATCH, "batch-1", &()).reuse(Reuse::Allow).with_signal(ADDED, &item).await?;
    // end messages/with-start
    Ok(())
}

// begin messages/query
const STAGE: Query<(), String> = Query::new("stage");

pub async fn delivery(ctx: Ctx, (): ()) -> Result<()> {
    let current = Rc::new(Cell::new("on its way"));
    let shared = current.clone();
    ctx.on_query(STAGE, move |()| Ok(shared.get().into()));
    ctx.sleep("transit", Duration::from_hours(48)).await?;
    current.set("delivered");
    Ok(())
}

pub async fn track(client: &Client) -> Result<String> {
    Ok(client.get(DELIVERY, "delivery-1").query(STAGE, &()).await?)
}
// end messages/query

// begin messages/update
const ADD_ITEM: Update<String, usize> = Update::new("addItem");

pub async fn cart(ctx: Ctx, (): ()) -> Result<Vec<String>> {
    let items = Rc::new(RefCell::new(Vec::new()));
    let shared = items.clone();
    ctx.on_validated_update(
        ADD_ITEM,
        |item| if item.is_empty() { Err("name an item".into()) } else { Ok(()) },
        async move |item| {
            ctx.step("reserve", reserve, &item).await?;
            shared.borrow_mut().push(item);
            Ok(shared.borrow().len())
        },
    );
    ctx.sleep("shopping", Duration::from_hours(1)).await?;
    ctx.condition(|| ctx.handlers_done()).await?;
    Ok(items.take())
}

pub async fn add_to_cart(client: &Client, item: String) -> Result<String> {
    match client.get(CART, "cart-1").update(ADD_ITEM, &item).await {
        Err(error) if error.is(kind::UPDATE_REJECTED) => Ok("rejected".into()),
        count => Ok(format!("{} in the cart", count?)),
    }
}
// end messages/update

// begin messages/token
async fn ask(step: Step, completion: CompletionToken) -> Result<()> {
    notify(step, format!("https://shop.example/confirm/{}", completion.token)).await
}

pub async fn signup(ctx: Ctx, (): ()) -> Result<bool> {
    ctx.completion("confirmation", ask).timeout(Duration::from_hours(3 * 24)).await
}

pub async fn confirm(client: &Client, token: &str) -> Result<()> {
    Ok(client.complete(token, &true).await?)
}
// end messages/token
