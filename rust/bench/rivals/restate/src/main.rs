//! Measures Restate on one node, with a plain service behind the HTTP/2 server of hyper.

use std::time::{Duration, Instant};

use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use reqwest::Client;
use restate_sdk::hyper::HyperEndpoint;
use restate_sdk::prelude::*;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use trial::Order;

const RUNS_AT_ONCE_MAX: u32 = 10_000;
const START_TIMEOUT: Duration = Duration::from_secs(40);

#[derive(Deserialize)]
struct Settings {
    host: String,
    admin: String,
    ingress: String,
}

struct Bench;

#[service]
impl Bench {
    #[handler]
    async fn chain(&self, ctx: Context<'_>, length: u32) -> Result<u32, HandlerError> {
        let (mut left, mut steps) = (length, 0);
        while left > 0 {
            left = ctx.run(move || async move { Ok(trial::count_down(left)) }).name("count_down").await?;
            steps += 1;
        }
        Ok(steps)
    }

    #[handler]
    async fn orders(&self, ctx: Context<'_>, size: Json<(u32, u32)>) -> Result<u32, HandlerError> {
        let (length, lines) = size.0;
        let (mut order, mut steps) = (Order::new(length, lines), 0);
        while order.left > 0 {
            order = ctx.run(move || async move { Ok(Json(order.advance())) }).name("advance").await?.0;
            steps += 1;
        }
        Ok(order.result(steps, lines))
    }
}

/// The SDK's own server keeps Nagle's algorithm and hyper's limit on streams, which can delay steps.
async fn serve(listener: TcpListener) {
    let endpoint = HyperEndpoint::new(Endpoint::builder().bind(Bench).build());
    let mut server = http2::Builder::new(TokioExecutor::new());
    server.max_concurrent_streams(RUNS_AT_ONCE_MAX);
    loop {
        let (stream, _) = listener.accept().await.expect("cannot accept a connection");
        stream.set_nodelay(true).expect("cannot set TCP_NODELAY");
        tokio::spawn(server.serve_connection(TokioIo::new(stream), endpoint.clone()));
    }
}

async fn post<T: DeserializeOwned>(client: Client, url: String, document: Value) -> trial::Result<T> {
    let response = client.post(&url).json(&document).send().await?;
    if !response.status().is_success() {
        let body = response.text().await?;
        return Err(format!("POST {url}: {body}").into());
    }
    Ok(response.json().await?)
}

async fn post_until_ready(client: &Client, url: &str, document: Value) -> trial::Result<Value> {
    let start = Instant::now();
    loop {
        let answer = post(client.clone(), url.into(), document.clone()).await;
        if answer.is_ok() || start.elapsed() > START_TIMEOUT {
            return answer;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::main]
async fn main() -> trial::Result<()> {
    let Settings { host, admin, ingress } = trial::settings()?;
    let listener = TcpListener::bind((host, 0)).await?;
    let deployment = json!({"uri": format!("http://{}", listener.local_addr()?)});
    tokio::spawn(serve(listener));

    let client = Client::builder().no_proxy().build()?;
    let url = format!("{ingress}/Bench/chain");
    post_until_ready(&client, &format!("{admin}/deployments"), deployment).await?;
    post_until_ready(&client, &url, json!(1)).await?;
    let run = |_, steps| post(client.clone(), url.clone(), json!(steps));
    let run_orders = |size| post(client.clone(), format!("{ingress}/Bench/orders"), size);
    trial::serve(async |name, args| match name {
        "orders" => trial::burst(args, |_, steps| run_orders(json!([steps, args[2]]))).await,
        _ => trial::burst(args, run).await,
    })
    .await
}
