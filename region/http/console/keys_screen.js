// Searches keys by their prefix, lists the hot keys, and shows one key on every replica.

const INSPECT_AGAIN_MS = 500;
const HOT_POLL_MS = 5000;
const HOT_KEY_BYTES_MAX = 1024;

const keyForm = { prefix: "", database: "0" };
// What the address names. Keys are written as escaped() writes them.
let keyPlace = { prefix: "", database: "0", key: /** @type {string | null} */ (null) };
/** @type {Loaded<KeyPage>} */
const keyList = new Loaded();
/** @type {Loaded<Inspection>} */
const inspected = new Loaded();
/** @type {Loaded<HotKeys>} */
const hotKeys = new Loaded();
let hotTimer = 0;

/** @param {string} key @param {string} database */
const keyAddress = (key, database) => address("keys", { prefix: keyPlace.prefix, database, key });

// A search passes all keys of the region, so it goes on only when the user asks.
function searchOn() {
  const before = keyList.data,
    { prefix, database } = keyPlace;
  keyList.load(async () => {
    /** @type {KeyPage} */
    const page = await call("v1/keys", { prefix: parseEscaped(prefix), database, cursor: before && before.cursor });
    const order = new Intl.Collator("en", { numeric: true });
    const found = page.keys.sort((a, b) => order.compare(escaped(a.key, true), escaped(b.key, true)));
    return { ...page, keys: [...(before ? before.keys : []), ...found] };
  });
}

function inspect() {
  const { key, database } = keyPlace;
  if (key === null) return;
  inspected.load(async () => {
    // The node would answer a user without a password with 401, which looks like a revoked password.
    if (!session.authorization && !may("read", unescaped(key))) throw new CallError(403, "");
    /** @returns {Promise<Inspection>} */
    const ask = () => call("v1/inspect", { key: parseEscaped(key), database });
    const first = await ask();
    if (first.versions.length < 2) return first;
    // A write of a moment ago, such as a saved edit, may not have reached every replica yet.
    await new Promise((resolve) => setTimeout(resolve, INSPECT_AGAIN_MS));
    return ask();
  });
}

async function pollHotKeys() {
  clearTimeout(hotTimer);
  if (route().screen !== keysScreen || keyPlace.key !== null) return;
  if (!document.hidden) await hotKeys.load(() => call("v1/hot", { count: "10" }));
  clearTimeout(hotTimer);
  hotTimer = setTimeout(pollHotKeys, HOT_POLL_MS);
}

function searchForm() {
  const search = () => {
    keyList.clear();
    go(address("keys", keyForm));
  };
  const databases = Array.from({ length: 16 }, (_, number) => [String(number), String(number)]);
  return formView(
    "form.card.toolbar",
    search,
    field("Key or prefix", input(keyForm, "prefix", { placeholder: "All keys. Write binary bytes as \\x00." }), "wide"),
    field("Database", select(keyForm, "database", databases, search)),
    h("button.primary", { type: "submit" }, "Search"),
    button("Open this key", () => go(keyAddress(keyForm.prefix, keyForm.database))),
  );
}

/** @param {KeyPage} page @returns {Child} */
function foundKeys({ keys, cursor }) {
  if (!keys.length && cursor)
    return stateView(
      "search",
      "No match so far",
      "Keys are stored in the order of their hashes, so a match can be anywhere.",
    );
  if (!keys.length) {
    const isLimited = !!session.me && !session.me.read.some((pattern) => pattern.prefix === "");
    return stateView(
      "search",
      keyPlace.prefix ? "No key has this prefix" : `No keys in database ${keyPlace.database}`,
      isLimited
        ? "You see only the keys that you may read."
        : !keyPlace.prefix && withCode("Write one with `atoll set greeting hello`."),
    );
  }
  return h(
    "ul.keys",
    { onkeydown: moveInList },
    keys.map(({ key, type }, index) => {
      const text = escaped(key, true),
        isOpen = text === keyPlace.key;
      return h(
        "li",
        null,
        h(
          "a",
          {
            href: keyAddress(text, keyPlace.database),
            "aria-current": isOpen && "true",
            tabindex: index && !isOpen ? -1 : 0,
          },
          nameView(key, "key"),
          h("span.small.muted", null, typeText(type)),
        ),
      );
    }),
  );
}

/**
 * The list is one stop for the Tab key, and the arrow keys move inside it.
 * @param {KeyboardEvent} event
 */
function moveInList(event) {
  const links = [.../** @type {Element} */ (event.currentTarget).querySelectorAll("a")];
  const at = links.findIndex((link) => link === event.target);
  const to = new Map([
    ["ArrowDown", at + 1],
    ["ArrowUp", at - 1],
    ["Home", 0],
    ["End", links.length - 1],
  ]).get(event.key);
  if (to === undefined || !links[to]) return;
  event.preventDefault();
  links[to].focus();
}

function keyListView() {
  const { data, error, busy } = keyList;
  const failure =
    error &&
    stateView(
      "failure",
      "The search failed",
      `${error.message} You can still open a key by its name.`,
      button("Try again", searchOn),
    );
  if (!data) return card("Keys", null, (!busy && failure) || stateView("busy", "Searching"));
  return card(
    "Keys",
    data.cursor ? `${countText(data.keys.length)} so far` : countText(data.keys.length),
    foundKeys(data),
    !busy && failure,
    data.cursor &&
      h(
        "footer.more",
        null,
        h("span.small.muted", null, `Searched ${Math.floor(100 * data.searched)}% of the keys`),
        button(busy ? "Searching\u2026" : "Search on", () => busy || searchOn()),
      ),
  );
}

/**
 * A node reports only the beginning and the hash of a very long key, so its link searches for that beginning.
 * @param {Bytes} key @param {string} database
 */
function hotKeyAddress(key, database) {
  const text = escaped(key, true);
  if (bytesOf(key).length <= HOT_KEY_BYTES_MAX) return keyAddress(text, database);
  return address("keys", { prefix: text.slice(0, text.lastIndexOf("...")), database });
}

function hotKeysView() {
  const { data, error } = hotKeys;
  if (error) return card("Hot keys", null, errorView("The hot keys could not be read", error, pollHotKeys));
  if (!data) return card("Hot keys", null, stateView("busy", "Counting"));
  return card(
    "Hot keys",
    `region ${data.region}, last ${data.window_seconds} s`,
    data.keys.length
      ? h(
          "div.hot",
          null,
          table(
            ["Key", "#Reads/s", "#Writes/s", "Coordinator"],
            data.keys.map((hot) => [
              [
                h("a", { href: hotKeyAddress(hot.key, String(hot.database)) }, nameView(hot.key, "key")),
                hot.database > 0 && badge(`database ${hot.database}`),
              ],
              roundText(hot.reads_per_second),
              roundText(hot.writes_per_second),
              hot.coordinator || DASH,
            ]),
          ),
        )
      : stateView("note", "No key is hot", "The keys that get the most requests appear here."),
    data.missing.length > 0 &&
      h("footer.small.muted", null, `Not counted: ${namesText(data.missing.map((missing) => missing.node))}`),
  );
}

/** @param {string} key @param {CallError} error */
function refusalView(key, error) {
  const me = session.me;
  if (!me || error.status !== 403) return errorView("The key could not be read", error, inspect);
  const patterns = me.read.map(({ prefix, key: name }, index) => [
    index > 0 && ", ",
    prefix === undefined ? ["the key ", nameView(name || "", "key")] : ["keys that begin with ", nameView(prefix, "")],
  ]);
  return stateView(
    "lock",
    `${me.user || "You"} may not read this key`,
    may("read", unescaped(key))
      ? error.message
      : ["This user may read only ", patterns, withCode(". `atoll access` sets permissions.")],
    me.has_users && button("Sign in as another user", () => askForPassword("")),
  );
}

/** @param {string} key */
function keyView(key) {
  const { data, error, busy } = inspected,
    { prefix, database } = keyPlace;
  return h(
    "section.card.key",
    { "aria-busy": String(busy) },
    h(
      "header",
      null,
      h(
        "div",
        null,
        h("h2", { tabindex: -1 }, escapedNameView(key, "key")),
        h("p.small.muted", null, `Database ${database}`, data && `, partition ${data.partition}`),
      ),
      h(
        "div.aside",
        null,
        editButtons(key, database, error ? null : data),
        button("Refresh", inspect),
        button("Close", () => go(address("keys", { prefix, database }))),
      ),
    ),
    error
      ? refusalView(key, error)
      : data
        ? inspectionView(data)
        : stateView("busy", "Asking all replicas"),
  );
}

/** @type {ConsoleScreen} */
const keysScreen = {
  title: "Keys",
  allowed: (me) => me.read.length > 0,
  enter(params, anew) {
    const before = keyPlace;
    keyPlace = { prefix: params.get("prefix") || "", database: params.get("database") || "0", key: params.get("key") };
    if (anew || before.prefix !== keyPlace.prefix || before.database !== keyPlace.database) {
      Object.assign(keyForm, { prefix: keyPlace.prefix, database: keyPlace.database });
      keyList.clear();
    }
    if (!keyList.data && !keyList.busy && !keyList.error) searchOn();
    if (anew) hotKeys.clear();
    inspected.clear();
    inspect();
    pollHotKeys();
    render();
    // On a narrow screen the key takes the place of the list, which has the focus.
    if (keyPlace.key !== null && !anew && innerWidth <= 900) focusOn(".key h2");
    else if (before.key !== null && keyPlace.key === null && document.activeElement === document.body) focusOn("input");
  },
  view: () => [
    searchForm(),
    h(
      keyPlace.key === null ? "div.browser" : "div.browser.with-key",
      null,
      keyListView(),
      keyPlace.key === null ? hotKeysView() : keyView(keyPlace.key),
    ),
  ],
};
