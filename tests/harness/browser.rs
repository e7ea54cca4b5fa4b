//! A browser for tests: Chromium without a window, which shows pages as it would in one. It is told
//! what to do in JSON, through two pipes (the DevTools protocol).

use super::{DIRECTORIES, PATIENCE, Process, eventually, has_tool};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use tempfile::TempDir;

/// How large the window would be. Its bars take a part of it.
const WINDOW: &str = "--window-size=1400,1000";

/// Chromium listens to descriptor 3, and answers through 4.
const WITH_PIPES: &str = "exec chromium \"$@\" 3<&0 4>&1 >&2 </dev/null";

/// What shows a text, if all of it is on the screen.
const SEEN: &str = include_str!("seen.js");

/// A browser with one page.
pub struct Browser {
    process: Process,
    input: ChildStdin,
    output: Receiver<Value>,
    /// How often it was told something.
    calls: u64,
    /// The page that it is told about, once there is one.
    page: Option<Value>,
    /// What has happened.
    events: Vec<Value>,
    /// How many of these were looked at.
    past: usize,
    _home: TempDir,
}

impl Browser {
    /// Starts it, if it is installed.
    pub fn start() -> Option<Self> {
        if !has_tool("chromium", &["--version"]) {
            return None;
        }
        let home = tempfile::tempdir().expect("a temporary directory");
        let log = File::create(home.path().join("log-browser")).expect("a directory of ours");
        DIRECTORIES.with_borrow_mut(|all| all.push(home.path().to_path_buf()));
        let mut command = Command::new("sh");
        // Its sandbox is for pages of strangers, and root cannot have one.
        command.args(["-c", WITH_PIPES, "chromium", "--headless", "--no-sandbox", WINDOW]);
        command.args(["--no-startup-window", "--remote-debugging-pipe"]);
        command.arg(format!("--user-data-dir={}", home.path().join("profile").display()));
        command.env("HOME", home.path());
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn();
        let mut process = Process(child.expect("the program starts"));
        let input = process.0.stdin.take().expect("it is piped");
        let output = messages(process.0.stdout.take().expect("it is piped"));
        let (calls, page, events, past) = (0, None, Vec::new(), 0);
        let mut browser =
            Browser { process, input, output, calls, page, events, past, _home: home };
        let target = browser.call("Target.createTarget", &json!({ "url": "about:blank" }));
        let target = json!({ "targetId": target["targetId"], "flatten": true });
        browser.page = Some(browser.call("Target.attachToTarget", &target)["sessionId"].take());
        for enable in ["Page.enable", "Runtime.enable", "Log.enable"] {
            browser.call(enable, &json!({}));
        }
        Some(browser)
    }

    /// Gives the page a screen of this size.
    pub fn resize(&mut self, width: u32, height: u32) {
        let screen =
            json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", &screen);
    }

    /// Opens a page by its address.
    pub fn open(&mut self, url: &str) {
        let opened = self.call("Page.navigate", &json!({ "url": url }));
        assert!(opened["errorText"].is_null(), "{url}: {opened}");
        self.arrive();
    }

    /// Follows the link that shows this text on the screen.
    pub fn click(&mut self, text: &str) {
        assert!(self.sees(text), "`{text}` is not on the screen");
        self.look(&format!("(text) => ({SEEN})(text).closest('a').click()"), &json!([text]));
        self.arrive();
    }

    /// Whether a text is on the screen: all of it, without scrolling.
    pub fn sees(&mut self, text: &str) -> bool {
        self.look(&format!("(text) => ({SEEN})(text) !== null"), &json!([text])) == true
    }

    /// What a function of JavaScript finds on the page.
    pub fn look(&mut self, function: &str, arguments: &Value) -> Value {
        let expression = format!("({function})(...{arguments})");
        let look = json!({ "expression": expression, "returnByValue": true });
        let mut found = self.call("Runtime.evaluate", &look);
        assert!(found["exceptionDetails"].is_null(), "{found}");
        found["result"]["value"].take()
    }

    /// Closes it, and returns what it complained of: errors of scripts, and what it did not get.
    pub fn close(mut self) -> Vec<String> {
        self.page = None;
        self.tell("Browser.close", &json!({}));
        eventually("the browser ends", || self.process.0.try_wait().expect("a child").is_some());
        // What it said last may still be on its way.
        while let Ok(event) = self.output.recv_timeout(PATIENCE) {
            self.events.push(event);
        }
        let is_complaint = |event: &&Value| {
            event["method"] == "Runtime.exceptionThrown"
                || event["params"]["entry"]["level"] == "error"
        };
        let complaints = self.events.iter().filter(is_complaint);
        complaints.map(|event| event["params"].to_string()).collect()
    }

    /// Waits until another page is there.
    fn arrive(&mut self) {
        self.until(|event| {
            event["method"] == "Page.frameNavigated"
                && event["params"]["frame"]["url"] != "about:blank"
        });
        self.until(|event| event["method"] == "Page.loadEventFired");
    }

    /// Waits for an event, after those that were waited for before.
    fn until(&mut self, is_it: impl Fn(&Value) -> bool) {
        loop {
            if self.past == self.events.len() {
                let event = self.hear();
                self.events.push(event);
            }
            self.past += 1;
            if is_it(&self.events[self.past - 1]) {
                return;
            }
        }
    }

    /// Tells it to do something, and waits for what comes of it.
    fn call(&mut self, method: &str, params: &Value) -> Value {
        self.tell(method, params);
        loop {
            let mut message = self.hear();
            if message["id"] == self.calls {
                assert!(message["error"].is_null(), "{method}: {message}");
                return message["result"].take();
            }
            self.events.push(message);
        }
    }

    fn tell(&mut self, method: &str, params: &Value) {
        self.calls += 1;
        let mut call = json!({ "id": self.calls, "method": method, "params": params });
        if let Some(page) = &self.page {
            call["sessionId"] = page.clone();
        }
        self.input.write_all(format!("{call}\0").as_bytes()).expect("it listens");
    }

    fn hear(&mut self) -> Value {
        self.output.recv_timeout(PATIENCE).expect("the browser says something")
    }
}

/// What it says, each message ended by a zero.
fn messages(output: impl std::io::Read + Send + 'static) -> Receiver<Value> {
    #[expect(clippy::disallowed_methods, reason = "a test bounds what it asks for")]
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        for message in BufReader::new(output).split(0).map_while(Result::ok) {
            let Ok(message) = serde_json::from_slice::<Value>(&message) else { break };
            if sender.send(message).is_err() {
                break;
            }
        }
    });
    receiver
}
