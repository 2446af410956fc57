// Shows conflicting values side by side. conflicts_bulk.js resolves many conflicts at once.

const conflictForm = { prefix: "", state: "" };
let conflictPlace = { ...conflictForm };
/** @type {Loaded<ConflictPage>} */
const conflictList = new Loaded();

// Listing asks every partition, so the list is read only on request. It also must not change under a pointer.
function listConflicts() {
  const before = conflictList.data,
    { prefix, state } = conflictPlace;
  return conflictList.load(async () => {
    /** @type {ConflictPage} */
    const page = await call("v1/conflicts", {
      prefix: parseEscaped(prefix),
      state: state || null,
      limit: "50",
      cursor: before && before.cursor,
    });
    return before
      ? { ...page, conflicts: [...before.conflicts, ...page.conflicts], complete: before.complete && page.complete }
      : page;
  });
}

/**
 * A resolution replaces all open values of a key or field, so they are shown together.
 * @param {Conflict[]} conflicts
 */
function groupConflicts(conflicts) {
  /** @type {Map<string, Conflict[]>} */
  const groups = new Map();
  for (const conflict of conflicts) {
    const name = conflict.type === "pieces" ? 0 : conflict.field; // The lost parts of a string belong together.
    const row = conflict.type.split(" ")[0]; // A field and a member of a sorted set may have the same name.
    const isOpen = conflict.state === "open";
    const place = JSON.stringify([!isOpen, conflict.database, conflict.key, name, name ? row : ""]);
    groups.set(place, [...(groups.get(place) || []), conflict]);
  }
  return [...groups].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** @param {Conflict} conflict @param {string} verb @param {string} done @param {Parameters<typeof call>[2]} options */
async function changeConflict(conflict, verb, done, options) {
  try {
    await call(
      `v1/conflicts/${encodeURIComponent(conflict.id)}${verb}`,
      { database: String(conflict.database) },
      options,
    );
    toast(done);
  } catch (error) {
    if (!(error instanceof CallError) || error.status !== 404) throw error;
    toast("This conflict no longer exists. Nothing was changed.");
  }
  conflictList.clear();
  listConflicts();
}

/**
 * The context names the values on the screen, so a value that has arrived since then survives.
 * @param {Conflict} conflict @param {Uint8Array} [value]
 */
function resolveConflict(conflict, value) {
  const body = value && JSON.stringify({ value: { base64: base64Of(value) } });
  /** @type {Record<string, string>} */
  const headers = conflict.context ? { "Atoll-Context": conflict.context } : {};
  return changeConflict(conflict, "/resolve", "The conflict was resolved.", { method: "POST", headers, body });
}

/** @param {Conflict} conflict @returns {Child} */
function placeView({ key, type, field: name }) {
  const what = type.startsWith("score") ? "member" : type === "item" ? "position" : "field";
  return [nameView(key, "key"), name !== null && type !== "pieces" && [`, ${what} `, nameView(name, what)]];
}

/** @param {Conflict} conflict */
function losingView({ type, value, value_bytes }) {
  return ["set", "map", "zset", "list", "stream"].includes(type) && value_bytes === 0
    ? h("p.muted", null, `A whole ${typeText(type)}. Open the key to see it.`)
    : valueView(value, value_bytes);
}

/** @param {Conflict} conflict */
function winningView({ type, shown, shown_bytes, shown_time_ms, shown_type }) {
  if (type === "pieces") return h("p.muted", null, "Open the key to see it.");
  if (shown_bytes || shown_time_ms) return valueView(shown, shown_bytes);
  return h("p.muted", null, shown_type ? `A ${typeText(shown_type)}. Open the key to see it.` : "No value");
}

const LATER_VALUES = "A value that has arrived since you loaded the list is kept.";

/** @param {Conflict[]} group */
function askToKeep([conflict, ...others]) {
  confirmAction({
    title: "Keep the winning value?",
    verb: "Resolve",
    action: () => resolveConflict(conflict),
    body: [
      h("p", null, placeView(conflict), " keeps this value:"),
      winningView(conflict),
      h(
        "p.muted",
        null,
        `${others.length ? `The ${others.length + 1} other values are` : "The other value is"} deleted in all regions. ${LATER_VALUES}`,
      ),
    ],
  });
}

/** @param {Conflict[]} group */
function askToMerge([conflict, ...others]) {
  const isWhole = bytesOf(conflict.shown).length === conflict.shown_bytes;
  const editor = /** @type {HTMLTextAreaElement} */ (
    h("textarea.bytes", { rows: 5, spellcheck: "false", value: isWhole ? escaped(conflict.shown, false) : "" })
  );
  confirmAction({
    title: "Resolve with a new value?",
    verb: "Resolve",
    action: () => resolveConflict(conflict, parseEscaped(editor.value)),
    body: [
      h("p", null, `This replaces the ${others.length + 2} values of `, placeView(conflict), " in all regions."),
      field("New value (write binary bytes as \\x00)", editor),
      h("p.muted", null, LATER_VALUES),
    ],
  });
}

/** @param {Conflict} conflict */
function askToRestore(conflict) {
  confirmAction({
    title: "Restore this value?",
    verb: "Restore",
    action: () => changeConflict(conflict, "/restore", "The value was restored.", { method: "POST" }),
    body: [
      h("p", null, "This is written to ", placeView(conflict), " again, in all regions:"),
      losingView(conflict),
      h("p.muted", null, "The value that it replaces goes to the conflict journal, from where you can restore it."),
    ],
  });
}

/** @param {Conflict} conflict */
function askToDrop(conflict) {
  confirmAction({
    title: "Drop this value?",
    verb: "Drop",
    destroys: true,
    action: () => changeConflict(conflict, "", "The value was dropped.", { method: "DELETE" }),
    body: [
      h("p", null, "This is deleted from the conflict journal of ", placeView(conflict), ":"),
      losingView(conflict),
      h("p.muted", null, "You cannot undo this. The key's present value stays as it is."),
    ],
  });
}

/**
 * @param {Element} label
 * @param {string | null} region
 * @param {number | null} time
 * @param {Child} value
 * @param {Child} actions
 */
function sideView(label, region, time, value, actions) {
  return h(
    "div.side",
    null,
    h("p.small", null, label, region && h("strong", null, region), !!time && h("span.muted", null, timeText(time))),
    value,
    actions && h("div.actions", null, actions),
  );
}

/** @param {[string, Conflict[]]} entry */
function conflictView([place, group]) {
  const [first] = group,
    isOpen = first.state === "open",
    writes = may("write", first.key);
  const losers = group.map((conflict) => {
    /** @type {Record<string, string>} */
    const names = { element: "member", score: "score", item: "item", pieces: "part of a string" };
    const kind = conflict.type.endsWith("sum") ? "increments" : names[conflict.type] || "value";
    return sideView(
      isOpen ? badge(`Losing ${kind}`, "warning") : badge(`Overwritten ${kind}`, "failure"),
      conflict.region,
      conflict.time_ms,
      losingView(conflict),
      writes && [
        button("Restore\u2026", () => askToRestore(conflict)),
        !isOpen && button("Drop\u2026", () => askToDrop(conflict)),
      ],
    );
  });
  return h(
    "section.card.conflict",
    { "data-id": place },
    h(
      "header",
      null,
      h(
        "h2",
        null,
        h(
          "a",
          { href: address("keys", { database: String(first.database), key: escaped(first.key, true) }) },
          placeView(first),
        ),
      ),
      h(
        "div.aside",
        null,
        first.database > 0 && badge(`database ${first.database}`),
        !writes && badge("read-only"),
        isOpen ? levelView("warning", "Open") : levelView("note", "Lost"),
      ),
    ),
    h(
      "div.sides",
      null,
      sideView(
        badge(isOpen ? "Winning value" : "Present value", "ok"),
        first.shown_region,
        first.shown_time_ms,
        winningView(first),
        writes &&
          isOpen && [
            button("Keep\u2026", () => askToKeep(group)),
            button("Write a new value\u2026", () => askToMerge(group)),
          ],
      ),
      losers,
    ),
  );
}

/** @returns {Child} */
function conflictsView() {
  const { data, error, busy } = conflictList;
  const failure =
    error && !busy && h("div.card", null, errorView("The conflicts could not be listed", error, listConflicts));
  if (!data) return failure || h("div.card", null, stateView("busy", "Looking for conflicts"));
  const isFiltered = conflictPlace.prefix || conflictPlace.state;
  return [
    !data.complete &&
      notice("note", "The region is still building its index of conflicts, so this list may lack some."),
    data.conflicts.some(({ state, key }) => state === "open" && may("write", key)) &&
      h(
        "p",
        null,
        button("All open conflicts: resolve\u2026", () => askToSettle(conflictPlace.prefix)),
      ),
    h("div.stack", null, groupConflicts(data.conflicts).map(conflictView)),
    !data.conflicts.length &&
      h(
        "div.card",
        null,
        data.cursor
          ? stateView("search", "No conflict so far")
          : isFiltered
            ? stateView("search", "No conflict matches")
            : stateView(
                "ok",
                "No conflicts",
                "When two regions write one key at the same time, Atoll keeps both values and lists them here.",
              ),
      ),
    failure,
    data.cursor &&
      h(
        "p",
        null,
        button(busy ? "Searching\u2026" : "Search on", () => busy || listConflicts()),
      ),
  ];
}

/** @type {ConsoleScreen} */
const conflictsScreen = {
  title: "Conflicts",
  allowed: (me) => me.read.length > 0,
  enter(params) {
    conflictPlace = { prefix: params.get("prefix") || "", state: params.get("state") || "" };
    Object.assign(conflictForm, conflictPlace);
    conflictList.clear();
    listConflicts();
  },
  view() {
    const search = () => go(address("conflicts", conflictForm));
    return [
      formView(
        "form.card.toolbar",
        search,
        field("Key prefix", input(conflictForm, "prefix", { placeholder: "All keys" }), "wide"),
        field(
          "State",
          select(
            conflictForm,
            "state",
            [
              ["", "Open and lost"],
              ["open", "Open"],
              ["lost", "Lost"],
            ],
            search,
          ),
        ),
        h("button.primary", { type: "submit" }, "Search"),
      ),
      conflictsView(),
    ];
  },
};
