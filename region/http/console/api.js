// Calls the node that served the page. All addresses are relative, so the console works below a proxy's prefix.

const CALL_TIMEOUT_MS = 15000;

class CallError extends Error {
  /**
   * `status` is 0 if the node did not answer.
   * @param {number} status @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

// The password is kept in this variable alone, and is gone when the page is closed or reloaded.
const session = { authorization: "", me: /** @type {Me | null} */ (null), refusal: "" };

/**
 * @param {string} path
 * @param {Record<string, string | Uint8Array | null>} [query] Parameters that are null are left out.
 * @param {{method?: string, body?: string, headers?: Record<string, string>, timeout?: number}} [options]
 * @returns {Promise<any>}
 */
async function call(path, query, options) {
  const { method = "GET", body, headers, timeout = CALL_TIMEOUT_MS } = options || {};
  const pairs = Object.entries(query || {}).flatMap(([name, value]) =>
    value === null ? [] : [name + "=" + (typeof value === "string" ? encodeURIComponent(value) : hexOf(value, "%"))],
  );
  // X-Requested-With keeps the browser from answering a wrong password with a prompt of its own.
  const all = new Headers({ ...headers, "X-Requested-With": "atoll-console" });
  if (session.authorization) all.set("Authorization", session.authorization);
  const abort = new AbortController(),
    timer = setTimeout(() => abort.abort(), timeout);
  // The address of a page may contain a password, which fetch() would refuse.
  const target = new URL(path + (pairs.length ? "?" + pairs.join("&") : ""), location.origin + location.pathname);
  let response, text;
  try {
    response = await fetch(target.href, { method, body, headers: all, signal: abort.signal });
    text = await response.text();
  } catch (_) {
    throw new CallError(
      0,
      method === "GET"
        ? "The node does not answer."
        : "The node did not answer, so the change may or may not have been made.",
    );
  } finally {
    clearTimeout(timer);
  }
  let answer = null;
  try {
    answer = response.status === 204 ? {} : JSON.parse(text);
  } catch (_) {
    // A proxy has answered in place of the node.
  }
  if (response.ok && answer) return answer;
  if (response.status === 401 && path !== "v1/me") askForPassword("Your password is no longer accepted.");
  const message =
    answer && answer.error
      ? capital(answer.error) + "."
      : `The answer has status ${response.status} and is not from a node.`;
  throw new CallError(response.status, message);
}

/**
 * Data that a screen has asked for. The answer to an earlier question never replaces a later one.
 * @template T
 */
class Loaded {
  constructor() {
    /** @type {T | null} */
    this.data = null;
    /** @type {CallError | null} */
    this.error = null;
    this.busy = false;
    this.turn = 0;
  }

  /**
   * Keeps the present data until the new data is there.
   * @param {() => Promise<T>} ask
   */
  async load(ask) {
    const turn = ++this.turn;
    this.busy = true;
    renderSoon();
    const [data, error] = await ask().then(
      (found) => [found, null],
      (failure) => [this.data, failure],
    );
    if (turn !== this.turn) return;
    Object.assign(this, { data, error, busy: false });
    render();
  }

  clear() {
    Object.assign(this, { data: null, error: null, busy: false, turn: this.turn + 1 });
  }
}

/** @param {"read" | "write"} right @param {Bytes} key */
function may(right, key) {
  const name = hexOf(bytesOf(key), "");
  return (
    !!session.me &&
    session.me[right].some((pattern) =>
      pattern.prefix === undefined
        ? name === hexOf(bytesOf(pattern.key || ""), "")
        : name.startsWith(hexOf(bytesOf(pattern.prefix), "")),
    )
  );
}
