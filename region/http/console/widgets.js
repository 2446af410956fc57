// The parts that all screens share. Every level has a shape and a word as well as a colour.

const RING = "M8 1.5a6.5 6.5 0 1 0 0 13a6.5 6.5 0 1 0 0-13";
const ICONS = {
  ok: RING + "M5.2 8.2l2 2l3.7-4.2",
  note: RING + "M8 7.4v3.6M8 5v.1",
  warning: "M8 2l6.6 11.5H1.4zM8 6.5v3.2M8 11.6v.1",
  failure: "M5.3 1.5h5.4l3.8 3.8v5.4l-3.8 3.8H5.3l-3.8-3.8V5.3zM5.9 5.9l4.2 4.2M10.1 5.9l-4.2 4.2",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 1 0 0-9M10.3 10.3l3.4 3.4",
  lock: "M3.5 7h9v7h-9zM5.5 7V4.8a2.5 2.5 0 0 1 5 0V7",
  busy: "M8 1.5a6.5 6.5 0 1 0 6.5 6.5",
};

/** @param {keyof typeof ICONS} name */
const icon = (name) =>
  h(`svg.icon.${name}`, { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: ICONS[name] }));
/** @param {Level} level @param {string} text */
const levelView = (level, text) => h(`span.level.${level}`, null, icon(level), text);
/** @param {string} text @param {Level} [level] */
const badge = (text, level) => h(`span.badge.${level || "note"}`, null, text);
/** @param {string} text @param {() => void} action @param {string} [kind] */
const button = (text, action, kind) => h(kind ? `button.${kind}` : "button", { type: "button", onclick: action }, text);

/** @param {string} title @param {Child} aside @param {Child[]} body */
function card(title, aside, ...body) {
  return h("section.card", null, h("header", null, h("h2", null, title), h("div.aside", null, aside)), body);
}

/**
 * Stands in place of content that is empty, loading or refused.
 * @param {keyof typeof ICONS} sign @param {string} title @param {Child} [text] @param {Child} [action]
 */
function stateView(sign, title, text, action) {
  return h(
    "div.state",
    { role: sign === "failure" ? "alert" : "status" },
    icon(sign),
    h("strong", null, title),
    text && h("p", null, text),
    action,
  );
}

/** @param {string} title @param {CallError} error @param {() => void} retry */
const errorView = (title, error, retry) => stateView("failure", title, error.message, button("Try again", retry));
/** @param {Level} level @param {Child[]} content */
const notice = (level, ...content) => h(`div.notice.${level}`, null, icon(level), h("div", null, content));

/**
 * A column whose title begins with "#" holds numbers.
 * @param {string[]} titles
 */
function tableHead(titles) {
  return h(
    "thead",
    null,
    h(
      "tr",
      null,
      titles.map((title) => h(title.startsWith("#") ? "th.number" : "th", { scope: "col" }, title.replace("#", ""))),
    ),
  );
}

/** @param {string[]} titles @param {Child[]} cells */
function tableRow(titles, cells) {
  return h(
    "tr",
    null,
    cells.map((cell, index) =>
      h(titles[index].startsWith("#") ? "td.number" : "td", { "data-title": titles[index].replace("#", "") }, cell),
    ),
  );
}

/** @param {string[]} titles @param {Child[][]} rows */
const table = (titles, rows) =>
  h(
    "table",
    null,
    tableHead(titles),
    h(
      "tbody",
      null,
      rows.map((cells) => tableRow(titles, cells)),
    ),
  );

/** @param {[string, Child][]} pairs */
function facts(pairs) {
  return h(
    "dl.facts",
    null,
    pairs.map(([name, value]) => h("div", null, h("dt", null, name), h("dd", null, value))),
  );
}

/** @param {string} label @param {Element} control @param {string} [kind] */
const field = (label, control, kind) =>
  h(kind ? `label.field.${kind}` : "label.field", null, h("span", null, label), control);

/**
 * An input whose text lives in `form[name]`.
 * @param {Record<string, string>} form @param {string} name @param {Props} [props]
 */
function input(form, name, props) {
  const oninput = (/** @type {{target: HTMLInputElement}} */ event) => {
    form[name] = event.target.value;
  };
  return h("input", {
    name,
    value: form[name],
    oninput,
    spellcheck: "false",
    autocapitalize: "off",
    autocomplete: "off",
    ...props,
  });
}

/** @param {Record<string, string>} form @param {string} name @param {string[][]} options @param {() => void} changed */
function select(form, name, options, changed) {
  const onchange = (/** @type {{target: HTMLSelectElement}} */ event) => {
    form[name] = event.target.value;
    changed();
  };
  return h(
    "select",
    { name, value: form[name], onchange },
    options.map(([value, text]) => h("option", { value }, text)),
  );
}

/** @param {string} name @param {() => void} submit @param {Child[]} content */
function formView(name, submit, ...content) {
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    submit();
  };
  return h(name, { onsubmit }, content);
}

let toastTimer = 0;

/** @param {string} text */
function toast(text) {
  const place = /** @type {Element} */ (document.getElementById("toast"));
  place.replaceChildren(h("p", null, text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => place.replaceChildren(), 5000);
}

/**
 * Asks before `action` runs. The dialog stays open while it runs, and shows its error.
 * @param {{title: string, body: Child, verb: string, destroys?: boolean, action: () => Promise<void>}} question
 */
function confirmAction({ title, body, verb, destroys, action }) {
  const dialog = /** @type {HTMLDialogElement} */ (document.getElementById("dialog"));
  const outcome = h("div", { role: "alert" });
  const submit = h(destroys ? "button.danger" : "button.primary", { type: "submit" }, verb);
  const run = async () => {
    if (submit.hasAttribute("aria-disabled")) return;
    submit.setAttribute("aria-disabled", "true");
    try {
      await action();
    } catch (error) {
      const failure = notice("failure", /** @type {Error} */ (error).message);
      if (dialog.open && outcome.isConnected) outcome.replaceChildren(failure);
      else toast(failure.textContent || "");
      submit.removeAttribute("aria-disabled");
      return;
    }
    if (!outcome.isConnected) return;
    dialog.close();
    focusOn("main");
  };
  dialog.replaceChildren(
    formView(
      "form",
      run,
      h("h2", { id: "dialog-title" }, title),
      body,
      outcome,
      h(
        "footer",
        null,
        button("Cancel", () => dialog.close(), "cancel"),
        submit,
      ),
    ),
  );
  dialog.showModal();
  focusOn(dialog.querySelector("textarea") ? "dialog textarea" : "dialog .cancel");
}
