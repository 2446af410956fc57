// Changes a string's value, or the TTL of any key. The editor reads the whole value again, because an inspection may
// be shortened or old. A script compares and writes in one step, so no change of this region is overwritten unseen.

const EDITED_BYTES_MAX = 256 << 10;
// Both scripts take the tag that the user has seen, and the change. If the tag is another, they return the key's state.
const VALUE_SCRIPT = [
  "if redis.call('TYPE', KEYS[1]).ok ~= 'string' then return {'gone'} end",
  `if redis.call('STRLEN', KEYS[1]) > ${EDITED_BYTES_MAX} then return {'large'} end`,
  "local value = redis.call('GET', KEYS[1]) local tag = redis.sha1hex(value)",
  "if tag ~= ARGV[1] then return {'found', tag, value} end",
  "redis.call('SET', KEYS[1], ARGV[2], 'KEEPTTL') return {'written'}",
].join("\n");
const TTL_SCRIPT = [
  "local at = redis.call('PEXPIRETIME', KEYS[1]) if at == -2 then return {'gone'} end",
  "local tag = redis.call('TYPE', KEYS[1]).ok .. string.format('%.0f', at)",
  "if tag ~= ARGV[1] then return {'found', tag, at} end",
  "if ARGV[2] == '' then redis.call('PERSIST', KEYS[1]) else redis.call('PEXPIRE', KEYS[1], ARGV[2]) end",
  "return {'written'}",
].join("\n");

/** @param {string} text @returns {Bytes} */
const unescaped = (text) => ({ base64: base64Of(parseEscaped(text)) });

class KeyEdit {
  /** @param {string} script @param {string} key @param {string} database */
  constructor(script, key, database) {
    this.command = ["EVAL", script, 1, unescaped(key)];
    this.database = database;
    this.tag = "";
    /** @type {any} */
    this.found = null;
    this.news = h("div");
  }

  /**
   * Returns whether the change was written. Otherwise `found` is the key's present state.
   * @param {Bytes} change
   */
  async run(change) {
    const body = JSON.stringify([...this.command, this.tag, change]);
    const reply = await call("v1/redis", { database: this.database }, { method: "POST", body });
    const [outcome, tag, found] = reply.value;
    if (outcome === "gone") throw new Error("In this region, the key does not exist, or has another type now.");
    if (outcome === "large") throw new Error(`The console edits values of up to ${sizeText(EDITED_BYTES_MAX)}.`);
    Object.assign(this, { tag, found });
    return outcome === "written";
  }

  /** @param {() => void} show */
  open(show) {
    this.run("").then(show, (error) => toast(error.message));
  }

  /** @param {Bytes} change @param {string} noun @param {() => Element} foundView */
  async save(change, noun, foundView) {
    if (!(await this.run(change))) {
      this.news.replaceChildren(h("h4", null, `The present ${noun}`), foundView());
      throw new Error(`The ${noun} has changed meanwhile, so nothing was written. Save again to replace it.`);
    }
    toast(`The ${noun} was saved.`);
    inspect();
  }
}

/** @param {string} key @param {string} database */
function editValue(key, database) {
  const edit = new KeyEdit(VALUE_SCRIPT, key, database);
  edit.open(() => {
    const editor = /** @type {HTMLTextAreaElement} */ (
      h("textarea.bytes", { rows: 8, spellcheck: "false", value: escaped(edit.found, false) })
    );
    confirmAction({
      title: "Change the value?",
      verb: "Save",
      action: () => edit.save(unescaped(editor.value), "value", () => valueView(edit.found)),
      body: [
        h("p", null, "This changes ", escapedNameView(key, "key"), " in all regions. The key keeps its TTL."),
        field("Value (write binary bytes as \\x00)", editor),
        edit.news,
      ],
    });
  });
}

/**
 * Returns the milliseconds, or "" for no TTL. The node reads the duration, and a number alone means seconds.
 * @param {string} typed
 */
async function parseTtl(typed) {
  const text = typed.trim();
  if (text === "none") return "";
  return String((await call("v1/duration", { text: /^\d+$/.test(text) ? text + "s" : text })).ms);
}

/** @param {string} key @param {string} database */
function editTtl(key, database) {
  const edit = new KeyEdit(TTL_SCRIPT, key, database),
    form = { ttl: "" };
  const foundView = () => h("p", null, capital(ttlText(Math.max(0, edit.found))));
  edit.open(() => {
    edit.news.append(h("h4", null, "The present TTL"), foundView());
    confirmAction({
      title: "Change the TTL?",
      verb: "Save",
      action: async () => edit.save(await parseTtl(form.ttl), "TTL", foundView),
      body: [
        h("p", null, "When the TTL ends, ", escapedNameView(key, "key"), " is deleted in all regions."),
        field("New TTL (such as 90s, 30m, 1d12h, 2w or none)", input(form, "ttl", { required: true })),
        edit.news,
      ],
    });
    focusOn("dialog input");
  });
}

/** @param {string} key @param {string} database @param {Inspection | null} inspection @returns {Child} */
function editButtons(key, database, inspection) {
  const versions = inspection && may("write", unescaped(key)) ? inspection.versions : [];
  return [
    versions.some((version) => version.type === "string" && version.hyperloglog_count === undefined) &&
      button("Edit value", () => editValue(key, database)),
    versions.some((version) => version.type !== "none") && button("Edit TTL", () => editTtl(key, database)),
  ];
}
