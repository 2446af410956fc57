// The two lists of what has happened: the audit trail, and the slow requests.

const EVENTS_POLL_MS = 3000;
const LOG_ROWS = 200;
const EVENT_KINDS = "users topology flush backup restore export import bulk conflict control failover automatic start";

const eventForm = { kind: "", user: "" };
/** @type {Loaded<EventPage>} */
const eventList = new Loaded();
/** @type {Loaded<SlowLog>} */
const slowLog = new Loaded();
let eventsTimer = 0;

async function pollEvents() {
  clearTimeout(eventsTimer);
  const { screen, params } = route();
  if (screen !== eventsScreen || !session.me) return;
  const query = { count: String(LOG_ROWS), kind: params.get("kind"), user: params.get("user") };
  if (!document.hidden) await eventList.load(() => call("v1/events", query));
  clearTimeout(eventsTimer);
  eventsTimer = setTimeout(pollEvents, EVENTS_POLL_MS);
}

/**
 * The nodes have escaped the text, but older versions let direction marks pass.
 * @param {string} text
 */
const logText = (text) => text.replace(/[\p{C}\p{Zl}\p{Zp}]/gu, (found) => escaped(found, true));

/** @param {string | null} user @param {string | null} from @returns {Child} */
const clientView = (user, from) => [user && h("bdi", null, logText(user)), from && h("p.small.muted", null, from)];

/** @param {AuditEvent} event @returns {Child[]} */
const eventCells = (event) => [
  timeText(event.time_ms).slice(0, 19) + "Z",
  badge(event.kind, event.kind === "failover" || event.kind === "flush" ? "warning" : "note"),
  event.node,
  clientView(event.user, event.address),
  [h("bdi", null, logText(event.text ?? "")), event.key && [": ", escapedNameView(logText(event.key), "key")]],
];

/** @returns {Child} */
function eventsView() {
  const { data, error } = eventList;
  if (error) return h("div.card", null, errorView("The events could not be read", error, pollEvents));
  if (!data) return h("div.card", null, stateView("busy", "Loading the events"));
  const rows = data.events.map(eventCells).reverse();
  return [
    data.unheard.length > 0 &&
      notice("warning", `The list may be incomplete: this node exchanges no events with ${namesText(data.unheard)}.`),
    card(
      "Events of all regions",
      data.has_earlier ? withCode(`the latest ${rows.length}; more with \`atoll events\``) : countText(rows.length),
      rows.length
        ? h("div.log", null, table(["Time (UTC)", "Kind", "Node", "User", "Event"], rows))
        : stateView("search", "No event matches"),
      data.dropped.map(({ kind, until_ms }) =>
        h("footer.small.muted", null, `Events of the kind ${kind} before ${timeText(until_ms)} may have been dropped.`),
      ),
    ),
  ];
}

/** @type {ConsoleScreen} */
const eventsScreen = {
  title: "Events",
  allowed: (me) => me.status,
  enter(params) {
    Object.assign(eventForm, { kind: params.get("kind") || "", user: params.get("user") || "" });
    eventList.clear();
    pollEvents();
  },
  view() {
    const filter = () => go(address("events", eventForm));
    const kinds = [["", "all"], ...EVENT_KINDS.split(" ").map((kind) => [kind, kind])];
    return [
      formView(
        "form.card.toolbar",
        filter,
        field("Kind", select(eventForm, "kind", kinds, filter)),
        field("User", input(eventForm, "user", { placeholder: "All users" }), "wide"),
        h("button.primary", { type: "submit" }, "Filter"),
      ),
      eventsView(),
    ];
  },
};

// All nodes are asked, so this list is loaded only on demand.
const loadSlowLog = () => slowLog.load(() => call("v1/slowlog", { count: String(LOG_ROWS) }));

/** @param {SlowRequest} entry @returns {Child[]} */
function slowCells(entry) {
  const waits = Object.entries(entry.waits_us).filter(([, us]) => us >= entry.duration_us / 20);
  return [
    timeText(entry.time_ms).slice(0, 19) + "Z",
    durationText(entry.duration_us / 1000),
    waits
      .sort((a, b) => b[1] - a[1])
      .map(([name, us]) => h("p", null, `${name.replace("_", " ")} ${durationText(us / 1000)}`)),
    [
      entry.node,
      entry.coordinator && entry.coordinator !== entry.node && h("p.small.muted", null, `to ${entry.coordinator}`),
    ],
    clientView(entry.user, entry.client),
    [
      entry.command.toUpperCase() + " ",
      entry.key !== null && escapedNameView(logText(entry.key), "key"),
      entry.key_hidden && h("em.muted", null, "a key that you may not read"),
      entry.database > 0 && [" ", badge(`database ${entry.database}`)],
    ],
  ];
}

/** @type {ConsoleScreen} */
const slowLogScreen = {
  title: "Slow log",
  allowed: (me) => me.status,
  enter() {
    slowLog.clear();
    loadSlowLog();
  },
  view() {
    const { data, error } = slowLog;
    if (error) return h("div.card", null, errorView("The slow log could not be read", error, loadSlowLog));
    if (!data) return h("div.card", null, stateView("busy", "Asking all nodes"));
    const rows = data.entries.slice(0, LOG_ROWS).map(slowCells);
    const limits = new Set(data.nodes.map(({ threshold_us: us }) => (us < 0 ? "off" : durationText(us / 1000))));
    return [
      data.missing.length > 0 &&
        notice("warning", `The list lacks the requests of ${namesText(data.missing.map((one) => one.node))}.`),
      card(
        "The latest slow requests",
        [`threshold: ${[...limits].join(", ")}`, button("Refresh", loadSlowLog)],
        rows.length
          ? h("div.log", null, table(["Time (UTC)", "#Duration", "Waited for", "Node", "User", "Request"], rows))
          : stateView("note", "No slow request is recorded"),
      ),
    ];
  },
};
