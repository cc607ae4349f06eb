// Builds and updates DOM nodes. Strings always become text nodes, so no name or value is ever parsed as HTML.

/** @import { Child } from "./types" */

const SVG_TAGS = new Set(["svg", "path"]);
/** The event handlers that `patch` carries over. */
const HANDLERS = /** @type {const} */ ([
  "onclick",
  "oninput",
  "onchange",
  "onsubmit",
  "onpointermove",
  "onpointerleave",
]);

/**
 * Creates an element. Attributes that are `false`, `null` or `undefined` are left out.
 * @param {string} selector A tag name followed by classes, such as `span.badge.ok`.
 * @param {Record<string, unknown> | null} [attributes]
 * @param {...Child} children
 * @returns {HTMLElement}
 */
export function h(selector, attributes, ...children) {
  const [tag = "div", ...classes] = selector.split(".");
  const element = /** @type {HTMLElement} */ (
    SVG_TAGS.has(tag) ? document.createElementNS("http://www.w3.org/2000/svg", tag) : document.createElement(tag)
  );
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (value === false || value === null || value === undefined) continue;
    if (name === "class") classes.push(...String(value).split(" "));
    // The content security policy forbids the style attribute, but not its object model.
    else if (name === "style") element.style.cssText = String(value);
    else if (typeof value === "function") Object.assign(element, { [name]: value });
    else element.setAttribute(name, value === true ? "" : String(value));
  }
  if (classes.some(Boolean)) element.classList.add(...classes.filter(Boolean));
  append(element, children);
  return element;
}

/**
 * @param {Element} parent
 * @param {Child} child
 */
function append(parent, child) {
  if (Array.isArray(child)) for (const each of child) append(parent, each);
  else if (child instanceof Node) parent.append(child);
  else if (child || child === 0) parent.append(String(child));
}

/**
 * Changes the children of `parent` to match `content`. Nodes are reused, so that a refresh keeps the focus, the text
 * selection, scroll positions and typed input. An element is replaced if its `data-key` differs, and left alone if it has
 * `data-keep`.
 * @param {Element} parent
 * @param {Child} content
 */
export function patch(parent, content) {
  patchChildren(parent, h("div", null, content));
}

/**
 * @param {Element} old
 * @param {Element} fresh
 */
function patchChildren(old, fresh) {
  const wanted = [...fresh.childNodes];
  wanted.forEach((node, index) => {
    const current = old.childNodes[index];
    if (!current) old.append(node);
    else if (current instanceof Text && node instanceof Text) {
      if (current.data !== node.data) current.data = node.data;
    } else if (current instanceof Element && node instanceof Element && isSame(current, node)) {
      patchElement(/** @type {HTMLElement} */ (current), /** @type {HTMLElement} */ (node));
    } else current.replaceWith(node);
  });
  while (old.childNodes.length > wanted.length) old.lastChild?.remove();
}

/**
 * @param {Element} a
 * @param {Element} b
 */
function isSame(a, b) {
  const marks = ["data-key", "data-keep", "name"];
  return a.tagName === b.tagName && marks.every((mark) => a.getAttribute(mark) === b.getAttribute(mark));
}

/**
 * @param {HTMLElement} old
 * @param {HTMLElement} fresh
 */
function patchElement(old, fresh) {
  if (old.hasAttribute("data-keep")) return;
  // The user decides whether a <details> is open.
  for (const name of old.getAttributeNames())
    if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) {
    if (name === "open" || old.getAttribute(name) === value) continue;
    if (name === "style") old.style.cssText = fresh.style.cssText;
    else old.setAttribute(name, value);
  }
  for (const handler of HANDLERS) Object.assign(old, { [handler]: fresh[handler] });
  patchChildren(old, fresh);
}

/**
 * Returns a submit handler that passes the form's fields to `handle`.
 * @param {(fields: Record<string, string>) => void} handle
 */
export function onSubmit(handle) {
  return (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const entries = [...new FormData(/** @type {HTMLFormElement} */ (event.currentTarget))];
    handle(Object.fromEntries(entries.map(([name, value]) => [name, String(value)])));
  };
}

/**
 * Returns an input or change handler that passes the control's value to `handle`.
 * @param {(value: string) => void} handle
 */
export function onValue(handle) {
  return (/** @type {Event} */ event) => handle(/** @type {HTMLInputElement} */ (event.currentTarget).value);
}
