// Builds elements, and brings the page up to date without replacing what has not changed. Strings become text
// nodes and are never parsed as markup, so no key or value can inject anything.

const SVG_TAGS = new Set(["svg", "g", "path", "circle", "line", "rect", "text", "title"]);
const HANDLERS = ["onclick", "onsubmit", "oninput", "onchange", "onkeydown", "onpointermove", "onpointerleave"];

/**
 * `name` is a tag and its classes, such as "span.badge.ok". A child that is null or false keeps its place as an
 * empty text, so that its neighbours keep their focus when it appears.
 * @param {string} name @param {Props | null} [props] @param {Child[]} children @returns {Element}
 */
function h(name, props, ...children) {
  const [tag, ...classes] = name.split(".");
  const element = SVG_TAGS.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  if (classes.length) element.setAttribute("class", classes.join(" "));
  const add = (/** @type {Child} */ child) => {
    if (Array.isArray(child)) child.forEach(add);
    else element.append(child || "");
  };
  add(children);
  for (const [key, value] of Object.entries(props || {})) {
    if (HANDLERS.includes(key) || key === "value" || key === "checked") Reflect.set(element, key, value);
    else if (value || value === 0 || value === "") element.setAttribute(key, value === true ? "" : String(value));
  }
  return element;
}

/**
 * Makes the children of `present` equal to those of `wanted`.
 * @param {Element} present @param {Element} wanted
 */
function patchChildren(present, wanted) {
  const next = [...wanted.childNodes];
  next.forEach((node, index) => {
    const old = present.childNodes[index];
    if (!old) present.append(node);
    else if (old.nodeName !== node.nodeName) old.replaceWith(node);
    else if (old instanceof Element && node instanceof Element) patch(old, node);
    else if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
  });
  while (present.childNodes.length > next.length) present.childNodes[next.length].remove();
}

/** @param {Element} present @param {Element} wanted */
function patch(present, wanted) {
  if (present.getAttribute("data-id") !== wanted.getAttribute("data-id")) return present.replaceWith(wanted);
  // The user owns the attribute `open` of a <details>.
  for (const name of present.getAttributeNames())
    if (!wanted.hasAttribute(name) && name !== "open") present.removeAttribute(name);
  for (const { name, value } of wanted.attributes)
    if (present.getAttribute(name) !== value) present.setAttribute(name, value);
  const fields = wanted.matches("input, select") ? ["value", "checked"] : [];
  const values = [...HANDLERS, ...fields].map((key) => [key, Reflect.get(wanted, key)]);
  patchChildren(present, wanted);
  for (const [key, value] of values) if (Reflect.get(present, key) !== value) Reflect.set(present, key, value);
}

/** @param {string} selector */
function focusOn(selector) {
  const element = document.querySelector(selector);
  if (element instanceof HTMLElement) element.focus();
}

/**
 * Returns the address of a screen.
 * @param {string} name @param {Record<string, string>} [params]
 */
function address(name, params) {
  const query = new URLSearchParams(params).toString();
  return "#/" + name + (query ? "?" + query : "");
}
