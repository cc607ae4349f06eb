// Formats JSON from its tokens. Parsing it into values would round large numbers and drop repeated keys.

import { h } from "../lib/dom.js";

/** @import { Child } from "../lib/types" */

const TOKEN = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g;
/** Larger values are indented but not coloured, because each token would be an element. */
const MAX_COLOURED_TOKENS = 5_000;
const MAX_INDENT = 40;

/**
 * Returns an indented and coloured JSON object or array, or `null` for any other text.
 * @param {string} text
 * @returns {Child}
 */
export function formatJson(text) {
  try {
    if (typeof JSON.parse(text) !== "object") return null;
  } catch {
    return null;
  }
  const tokens = text.match(TOKEN) ?? [];
  let depth = 0;
  const newline = () => `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  const parts = tokens.map((token, index) => {
    const [previous = "", next = ""] = [tokens[index - 1], tokens[index + 1]];
    if (token === "{" || token === "[") {
      depth++;
      return next === "}" || next === "]" ? token : token + newline();
    }
    if (token === "}" || token === "]") {
      depth--;
      return previous === "{" || previous === "[" ? token : newline() + token;
    }
    if (token === ",") return token + newline();
    if (token === ":") return ": ";
    const kind = next === ":" ? "key" : token.startsWith('"') ? "string" : "literal";
    return tokens.length > MAX_COLOURED_TOKENS ? token : h(`span.json-${kind}`, null, token);
  });
  return tokens.length > MAX_COLOURED_TOKENS ? parts.join("") : parts;
}
