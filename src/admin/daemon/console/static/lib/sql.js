// Writes SQL statements, and the commands that run them.

/** @import { Context } from "./context.js" */

/** The words that SQLite does not take as names. */
const RESERVED = new Set(
  `add all alter and as autoincrement between case cast check collate commit constraint create current_date current_time
  current_timestamp default deferrable delete distinct drop else escape except exists foreign from group having in index
  insert intersect into is isnull join limit not nothing notnull null on or order primary raise references returning
  select set table then to transaction union unique update using values when where`.split(/\s+/),
);

/**
 * Quotes the name of a table or a column, if it needs quotes.
 * @param {string} name
 */
export function sqlName(name) {
  return /^[a-z_]\w*$/i.test(name) && !RESERVED.has(name.toLowerCase()) ? name : `"${name.replaceAll('"', '""')}"`;
}

/** @param {string} topic */
export function selectFrom(topic) {
  return `SELECT * FROM ${sqlName(topic)} LIMIT 100`;
}

/**
 * Returns statements that work on any cluster, and on any topic if one is given.
 * @param {string} [topic]
 * @returns {[title: string, statement: string][]}
 */
export function examples(topic) {
  /** @type {[string, string][]} */
  const cluster = [
    ["Groups by lag", "SELECT group_id, sum(lag) AS lag FROM groups()\nGROUP BY 1 ORDER BY 2 DESC"],
    [
      "Topic configs with overrides",
      "SELECT resource, name, value FROM configs()\nWHERE source = 'DYNAMIC_TOPIC_CONFIG'",
    ],
  ];
  if (topic === undefined) return cluster;
  // The values may have fields named key or timestamp.
  const recent = `FROM ${sqlName(topic)}\nWHERE record_timestamp > ago('1h')`;
  return [
    ["First records", selectFrom(topic)],
    [
      "Hot keys in the last hour",
      `SELECT record_key, count(*) AS records ${recent}\nGROUP BY 1 ORDER BY 2 DESC LIMIT 20`,
    ],
    [
      "Records per minute",
      `SELECT window_start, count(*) AS records\nFROM tumble('${topic}', '1m') WHERE record_timestamp > ago('1h')\nGROUP BY 1 ORDER BY 1 DESC`,
    ],
    ["Last value of each key", `SELECT record_key, record_timestamp, record_value FROM latest('${topic}') LIMIT 100`],
    ...cluster,
  ];
}

/**
 * Returns the command that runs a statement.
 * @param {Context} context
 * @param {string} statement
 * @param {boolean} allowsPartial
 */
export function sqlCommand(context, statement, allowsPartial) {
  const readsBetterInDoubleQuotes = statement.includes("'") && !/["$`\\!]/.test(statement);
  const word = readsBetterInDoubleQuotes ? `"${statement}"` : `'${statement.replaceAll("'", "'\\''")}'`;
  // A statement that starts with a comment would be taken for an option.
  const options = `${allowsPartial ? " --allow-partial" : ""}${statement.startsWith("-") ? " --" : ""}`;
  return `${context.command("logbus sql")}${options} ${word}`;
}
