//! The client of the HTTP API, on a network that loses answers.

use crate::client::{COUNTER, check, counter_config};
use crate::support::*;
use fusee::client::HttpConfig;
use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::thread;

/// Serves one request on each connection, and returns the URL.
fn serve(answer: impl Fn(String, &TcpStream) -> io::Result<()> + Send + Sync + 'static) -> String {
    let (listener, answer) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(answer));
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            let answer = answer.clone();
            thread::spawn(move || {
                let (mut reader, mut request) = (BufReader::new(&socket), String::new());
                while reader.read_line(&mut request)? > 2 {}
                let length =
                    request.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
                reader.take(length.unwrap_or(0)).read_to_string(&mut request)?;
                answer(request, &socket)
            });
        }
    });
    url
}

/// Drops the first answer to each write, and cuts each stream within its third event.
fn lossy_proxy(address: String) -> String {
    let seen = Mutex::new(BTreeSet::new());
    serve(move |request, mut socket| {
        let mut engine = TcpStream::connect(&address)?;
        engine.write_all(request.replacen("\r\n", "\r\nconnection: close\r\n", 1).as_bytes())?;
        let is_lost = !request.starts_with("GET") && seen.lock().unwrap().insert(request);
        let mut events = 0;
        for line in BufReader::new(engine).split(b'\n').map_while(Result::ok).filter(|_| !is_lost) {
            events += usize::from(line.starts_with(b"data: "));
            if events == 3 {
                return socket.write_all(&line[..line.len() / 2]);
            }
            socket.write_all(&[&line[..], b"\n"].concat())?;
        }
        Ok(())
    })
}

/// Returns the options for an open engine that has no authentication configured.
pub fn with_user_token(urls: &[&String]) -> HttpConfig {
    let home = || format!("{}/.local/state", std::env::var("HOME").unwrap());
    let state = std::env::var("XDG_STATE_HOME").unwrap_or_else(|_| home());
    let token = std::fs::read_to_string(format!("{state}/fusee/web-token")).unwrap();
    HttpConfig::new(urls.to_vec()).token(token.trim())
}

pub fn connect(config: HttpConfig) -> Result<Client, Failure> {
    Client::connect(config.reqwest(|builder| builder.no_proxy()))
}

#[tokio::test]
async fn every_call_takes_effect_once() -> Result<()> {
    let (address, dead) = (free_address(), format!("http://{}", free_address()));
    let _engine = Engine::open(counter_config().setting("api", &*address)).await?;
    let proxy = lossy_proxy(address.clone());
    check(&connect(with_user_token(&[&proxy]))?).await?;

    let start = async |urls: &[&String], patience| {
        connect(with_user_token(urls).retry_for(patience))?.start(COUNTER, "outage", &1).await
    };
    assert_eq!(start(&[&dead], Duration::ZERO).await.unwrap_err().kind(), kind::ENGINE);
    assert_is(start(&[&proxy], Duration::ZERO).await, &[kind::OUTCOME_UNKNOWN]);
    assert_is(start(&[&dead, &proxy], HOUR).await, &[kind::ALREADY_RUNNING]);
    assert_is(start(&[&address], HOUR).await, &[kind::CONFIG]);
    Ok(())
}

#[tokio::test]
async fn the_answer_of_another_server_is_an_error() -> Result<()> {
    let url = serve(|_, mut socket| socket.write_all(b"HTTP/1.0 200 OK\r\n\r\n{}"));
    let client = connect(HttpConfig::new([url]))?;
    assert_has(client.start(COUNTER, "a", &1).await.unwrap_err(), &["not from Fusee"]);
    assert_has(client.get(COUNTER, "a").read(ITEMS, 0).next().await.unwrap_err(), &["not from Fusee"]);
    assert_is(client.get(COUNTER, "..").cancel("").await, &[kind::VALUE]);
    Ok(())
}

#[cfg(not(feature = "native-tls"))]
#[tokio::test]
async fn https_without_tls_names_the_feature() -> Result<()> {
    let client = connect(HttpConfig::new([format!("https://{}", free_address())]))?;
    assert_has(client.count("").await.unwrap_err(), &["native-tls"]);
    Ok(())
}

#[cfg(feature = "native-tls")]
#[tokio::test]
async fn the_client_checks_the_certificate_and_sends_its_token() -> Result<()> {
    let (dir, address, token) = (TempDir::new(), free_address(), "0123456789abcdef".repeat(2));
    let [cert, key, tokens] = ["cert", "key", "tokens"].map(|name| dir.path(name));
    succeed(shell(&format!(
        "umask 77; echo {token} > {tokens:?}; openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test \
         -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE -out {cert:?} -keyout {key:?}"
    )));
    let web = json!({"cert_file": cert, "key_file": key, "token_file": tokens});
    let _engine = Engine::open(config().setting("api", &*address).setting("web", web)).await?;
    let root = reqwest::Certificate::from_pem(&std::fs::read(cert)?)?;
    let plain = || HttpConfig::new([format!("https://{address}")]);
    let trusting = || plain().reqwest(|builder| builder.tls_certs_only([root.clone()]));
    assert_has(connect(plain().token(&token))?.count("").await.unwrap_err(), &["certificate"]);
    assert_has(connect(trusting())?.count("").await.unwrap_err(), &["token"]);
    assert_eq!(connect(trusting().token(&token))?.count("").await?, 0);
    Ok(())
}
