// Numbers, times and users' bytes as people read them.

const DASH = "\u2013";

/** @param {number} count */
const countText = (count) => count.toLocaleString("en-US");
/** @param {number} count @param {string} noun */
const plural = (count, noun) => `${countText(count)} ${noun}${count === 1 ? "" : "s"}`;
/** @param {number[]} numbers */
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
/** @param {string} text */
const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/**
 * Rounds to what matters on a screen: 0.25, 4.2, 1,380.
 * @param {number} value
 */
function roundText(value) {
  return value.toLocaleString("en-US", { maximumFractionDigits: value < 1 ? 2 : value < 10 ? 1 : 0 });
}

/** @param {number} ms */
function durationText(ms) {
  if (ms < 999.5) return `${roundText(ms)} ms`;
  if (ms < 120e3) return `${roundText(ms / 1e3)} s`;
  if (ms < 7200e3) return `${Math.floor(ms / 60e3)} min`;
  return ms < 172800e3 ? `${Math.floor(ms / 3600e3)} h` : `${countText(Math.floor(ms / 86400e3))} days`;
}

/** @param {number} bytes */
function sizeText(bytes) {
  const unit = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return unit ? `${(bytes / 1024 ** unit).toFixed(1)} ${"KMGT"[unit - 1]}iB` : `${bytes} B`;
}

/**
 * Uses UTC, as the nodes' logs do.
 * @param {number} ms
 */
const timeText = (ms) => new Date(ms).toISOString().replace("T", " ").replace("Z", " UTC");

/** @param {string[]} names */
const namesText = (names) =>
  names.length > 4 ? `${names.slice(0, 3).join(", ")} and ${names.length - 3} more` : names.join(", ");

/**
 * Shows what stands between backticks as code.
 * @param {string} text @returns {Child}
 */
const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? h("code", null, part) : part));

/** @param {Bytes} bytes */
function bytesOf(bytes) {
  if (typeof bytes === "string") return new TextEncoder().encode(bytes);
  return Uint8Array.from(atob(bytes.base64), (letter) => letter.charCodeAt(0));
}

/** @param {Uint8Array} bytes */
const base64Of = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
/** @param {Uint8Array} bytes @param {string} mark */
const hexOf = (bytes, mark) => Array.from(bytes, (byte) => mark + byte.toString(16).padStart(2, "0")).join("");

/**
 * Writes bytes that are invisible or are no text as \xNN. So is a backslash that would look like such an escape,
 * which makes parseEscaped() the exact inverse. A name has no line breaks, and no spaces at its ends.
 * @param {Bytes} bytes @param {boolean} isName
 */
function escaped(bytes, isName) {
  const isText = typeof bytes === "string";
  const hidden = isText ? /[\p{C}\p{Zl}\p{Zp}]|\\(?=x[\da-fA-F]{2})|^ | $/gu : /[^ -~]|\\(?=x[\da-fA-F]{2})|^ | $/g;
  return (isText ? bytes : atob(bytes.base64)).replace(hidden, (found) => {
    if (!isName && isText && " \n\t\u200d".includes(found)) return found;
    return hexOf(isText ? bytesOf(found) : Uint8Array.of(found.charCodeAt(0)), "\\x");
  });
}

/** @param {string} text */
function parseEscaped(text) {
  const parts = text.split(/\\x([\da-fA-F]{2})/);
  return Uint8Array.from(parts.flatMap((part, index) => (index % 2 ? [parseInt(part, 16)] : [...bytesOf(part)])));
}

/**
 * Shows a text that escaped() has made.
 * @param {string} text @param {string} what @returns {Child}
 */
function escapedView(text, what) {
  if (text === "") return h("em.muted", null, `empty ${what}`);
  return text.split(/((?:\\x[\da-fA-F]{2})+)/).map((part, index) => (index % 2 ? h("span.escape", null, part) : part));
}

/**
 * Shows a name that escaped() has made. A name that would fill the screen appears with only its two ends.
 * @param {string} text @param {string} what
 */
function escapedNameView(text, what) {
  if (text.length <= 2048) return h("bdi.bytes", null, escapedView(text, what));
  /** @param {string} part */
  const letters = (part) => part.match(/\\x[\da-fA-F]{2}|./gu) || [];
  return h(
    "bdi.bytes",
    null,
    escapedView(letters(text.slice(0, 256)).slice(0, 60).join(""), what),
    h("span.muted", null, " \u2026 "),
    escapedView(letters(text.slice(-256)).slice(-60).join(""), what),
  );
}

/**
 * Shows a key, a field or a member.
 * @param {Bytes} bytes @param {string} what
 */
const nameView = (bytes, what) => escapedNameView(escaped(bytes, true), what);

/**
 * `size` is that of the whole value, of which the node may have sent only the start.
 * @param {Bytes} bytes @param {number} [size]
 */
function valueView(bytes, size) {
  const text = escaped(bytes, false),
    sent = bytesOf(bytes).length;
  const scrolls = text.length > 200 || text.split("\n").length > 8;
  return h(
    "div.value",
    null,
    h("pre.bytes", { tabindex: scrolls && 0 }, escapedView(text, "value")),
    !!size && size > sent && h("p.small.muted", null, `The first ${sizeText(sent)} of ${sizeText(size)}`),
  );
}
