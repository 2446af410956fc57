// The frame around the screens: navigation, authentication, and the start.

/** @type {Map<string, ConsoleScreen>} */
const SCREENS = new Map([
  ["cluster", clusterScreen],
  ["nodes", nodesScreen],
  ["keys", keysScreen],
  ["conflicts", conflictsScreen],
  ["events", eventsScreen],
  ["slowlog", slowLogScreen],
]);

const credentials = { user: "", password: "" };
/** @type {Loaded<Me>} */
const identity = new Loaded();
let asksForPassword = false,
  renderIsDue = false;
/** @type {ConsoleScreen | null} */
let enteredScreen = null;

function route() {
  const [, name = "", query = ""] = location.hash.match(/^#\/(\w+)\??(.*)$/) || [];
  const first = session.me && !session.me.status && session.me.read.length ? keysScreen : clusterScreen;
  return { screen: SCREENS.get(name) || first, params: new URLSearchParams(query) };
}

function enterScreen() {
  const { screen, params } = route(),
    anew = screen !== enteredScreen;
  if (session.me && screen.allowed(session.me)) {
    enteredScreen = screen;
    if (screen.enter) screen.enter(params, anew);
  }
  render();
  // The link that was followed may be gone, and the keyboard would have to start at the top.
  if (!anew && document.activeElement === document.body) focusOn("main");
}

/**
 * Opens an address, even if it is the present one.
 * @param {string} hash
 */
function go(hash) {
  if (location.hash === hash) enterScreen();
  else location.hash = hash;
}

/** @param {string} why */
function askForPassword(why) {
  if (asksForPassword) return;
  if (why) Object.assign(session, { authorization: "", me: null });
  session.refusal = why;
  asksForPassword = true;
  render();
  focusOn("input");
}

/**
 * Finds out what the user may do, and forgets what another user has seen.
 * @param {string} authorization
 */
async function authenticate(authorization) {
  const before = session.authorization;
  session.authorization = authorization;
  await identity.load(() => call("v1/me"));
  const { data: me, error } = identity;
  if (error || !me) {
    session.authorization = before;
    if (error) session.refusal = error.status === 401 ? "The name or the password is wrong." : error.message;
    if (error && error.status === 401) askForPassword(session.refusal);
    return render();
  }
  if (me.has_users && me.user === null) return askForPassword("");
  Object.assign(session, { me, refusal: "" });
  credentials.password = "";
  asksForPassword = false;
  enteredScreen = null;
  clusterState.clear();
  pollCluster();
  enterScreen();
}

function signInView() {
  const submit = () =>
    identity.busy || authenticate("Basic " + base64Of(bytesOf(`${credentials.user}:${credentials.password}`)));
  const cancel = () => {
    asksForPassword = false;
    render();
  };
  return formView(
    "form.card.sign-in",
    submit,
    h("h2", null, "Sign in"),
    h("p.muted", null, "Use the name and the password of one of this cluster's users."),
    field("Name", input(credentials, "user", { autocomplete: "username", required: true })),
    field("Password", input(credentials, "password", { type: "password", autocomplete: "current-password" })),
    h("div", { role: "alert" }, session.refusal && !identity.busy && notice("failure", session.refusal)),
    !isSecureContext &&
      notice("warning", "This connection is not encrypted, so others on the network can read the password."),
    h("button.primary", { type: "submit" }, identity.busy ? "Signing in\u2026" : "Sign in"),
    session.me && button("Cancel", cancel),
  );
}

/** @returns {Child} */
function contentView() {
  const { screen, params } = route(),
    me = session.me;
  if (asksForPassword) return signInView();
  if (!me)
    return h(
      "div.card",
      null,
      identity.error
        ? errorView("The console could not start", identity.error, () => authenticate(""))
        : stateView("busy", "Loading"),
    );
  if (screen.allowed(me)) return screen.view(params);
  const needed =
    screen === keysScreen || screen === conflictsScreen ? "the permission to read keys" : "the permission `status`";
  return h(
    "div.card",
    null,
    stateView(
      "lock",
      `${me.user} may not see this`,
      withCode(`This screen needs ${needed}. \`atoll access\` sets permissions.`),
      button("Sign in as another user", () => askForPassword("")),
    ),
  );
}

/** @param {Me} me */
function userView(me) {
  // The password is only in memory, so loading the page again signs the user out.
  if (session.authorization)
    return [h("span.user", null, me.user), button("Sign out", () => location.reload(), "quiet")];
  return me.has_users && [h("span.user", null, me.user), button("Sign in", () => askForPassword(""), "quiet")];
}

function headerView() {
  const me = asksForPassword ? null : session.me,
    cluster = me && clusterState.data;
  const conflicts = cluster ? countConflicts(cluster) : 0;
  const tabs = [...SCREENS].map(([name, screen]) =>
    h(
      "a",
      { href: address(name), "aria-current": screen === route().screen && "page" },
      screen.title,
      screen === conflictsScreen &&
        conflicts > 0 &&
        h("span.badge.warning", { title: "open and lost conflicts" }, countText(conflicts)),
    ),
  );
  return h(
    "header.top",
    null,
    h(
      "div",
      null,
      h(
        "p.brand",
        null,
        h("svg", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("circle", { cx: 12, cy: 12, r: 8.5 })),
        h("strong", null, "Atoll"),
        cluster && h("span", null, cluster.cluster),
      ),
      me && h("nav", { "aria-label": "Screens" }, tabs),
      h(
        "div.who",
        null,
        cluster &&
          h(
            `span.live.${clusterState.error ? "failure" : "ok"}`,
            null,
            `${clusterState.error ? "No news" : "Live"} from ${cluster.node}`,
          ),
        me && userView(me),
      ),
    ),
  );
}

function render() {
  renderIsDue = false;
  const title = asksForPassword ? "Sign in" : route().screen.title,
    cluster = clusterState.data;
  document.title = [title, cluster && cluster.cluster, "Atoll"].filter(Boolean).join(" \u00b7 ");
  patchChildren(
    /** @type {Element} */ (document.getElementById("app")),
    h(
      "div",
      null,
      headerView(),
      h("main.stack", { tabindex: -1, "data-id": title }, h("h1", null, title), contentView()),
    ),
  );
}

// Several loads that begin together share one rendering.
function renderSoon() {
  renderIsDue = true;
  Promise.resolve().then(() => renderIsDue && render());
}

addEventListener("hashchange", enterScreen);
addEventListener("resize", render);
document.addEventListener("visibilitychange", () => document.hidden || pollCluster());
authenticate("");
