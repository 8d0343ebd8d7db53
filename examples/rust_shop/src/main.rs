//! Serves a checkout. The configuration makes it standalone, a replica of a group, or a worker.

mod catalogue;
mod checkout;
mod payments;
mod routes;

use checkout::{CHECKOUT, checkout};
use fusee::options::Action;
use fusee::{Config, Engine};
use payments::Payments;
use std::error::Error;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let payments = Payments::new(variable("CHECKOUT_PAYMENTS_URL", "http://127.0.0.1:8100"));
    // Without a directory, the engine reads fusee.toml and the FUSEE_* variables.
    let config = Config::with_state(payments)
        .diagnostic("start-input-differs", Action::Ignore) // The shop answers such an order with 409.
        .workflow(CHECKOUT.define(checkout));
    let engine = Engine::open(config).await?;

    let port: u16 = variable("PORT", "8000").parse()?;
    let listener = TcpListener::bind((variable("HOST", "127.0.0.1"), port)).await?;
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let server =
        axum::serve(listener, routes::router(&engine)).with_graceful_shutdown(async { _ = stopped.await });
    let server = tokio::spawn(server.into_future());

    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
        // The host has died. Exit, so that the service manager restarts both.
        ended = engine.ended() => ended?,
    }
    // Close the engine first: that ends the open requests, for which the server would wait.
    engine.close().await?;
    drop(stop);
    _ = tokio::time::timeout(Duration::from_secs(10), server).await;
    Ok(())
}

fn variable(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}
