// ACLs, SCRAM users and client quotas.

import { h } from "../lib/dom.js";
import { byteRate, words } from "../lib/format.js";
import { actionButton } from "../ui/dialog.js";
import { createAcl, deleteCredentials, SET_QUOTA, setPassword } from "../ui/forms.js";
import { empty, muted, name, pageHeader, tabs, when } from "../ui/parts.js";
import { table } from "../ui/table.js";

/** @import { Resource } from "../lib/api.js" */
/** @import { Context } from "../lib/context.js" */
/** @import { Acl, Child, Quota, User } from "../lib/types" */

export function aclsNotEnforced() {
  return empty(
    "ACLs are not enforced",
    "The cluster has no authorizer, so every client may do everything.",
    "security",
  );
}

/** @param {Context} context */
function acls(context) {
  /** @type {Resource<{data: Acl[]}>} */
  const source = context.rest("acls");
  if (source.error?.status === 400 && /authorizer/i.test(source.error.message)) return aclsNotEnforced();
  return when(source, ({ data }) => aclTable(context, data, empty("No ACLs", null, "security")));
}

/**
 * @param {Context} context
 * @param {Acl[]} rows
 * @param {Child} nothing
 */
export function aclTable(context, rows, nothing) {
  const resource = (/** @type {Acl} */ acl) => [
    muted(`${words(acl.resource_type)} `),
    name(acl.resource_name),
    acl.pattern_type === "PREFIXED" && h("span.tag", null, "prefix"),
    acl.pattern_type === "LITERAL" && acl.resource_name === "*" && h("span.tag", null, "wildcard"),
  ];
  const remove = (
    /** @type {Acl} */ { principal, host, resource_type, resource_name, pattern_type, operation, permission },
  ) => {
    const action = {
      type: "delete_acl",
      principal,
      host,
      resource_type,
      resource_name,
      pattern_type,
      operation,
      permission,
    };
    return actionButton(context, "Remove…", action, {
      kind: "small",
      description: `Remove the ACL of ${principal} on ${resource_name}`,
    });
  };
  return table(context, {
    label: "ACLs",
    rows,
    columns: [
      { title: "Principal", cell: (acl) => name(acl.principal), sort: (acl) => acl.principal },
      {
        title: "Permission",
        cell: (acl) => (acl.permission === "DENY" ? h("span.tag.fail", null, "Deny") : "Allow"),
        sort: (acl) => acl.permission,
      },
      { title: "Operation", cell: (acl) => words(acl.operation), sort: (acl) => acl.operation },
      { title: "Resource", cell: resource, sort: (acl) => `${acl.resource_type} ${acl.resource_name}` },
      { title: "Host", cell: (acl) => name(acl.host) },
      context.canChangeCluster && { title: "Actions", cell: remove, kind: "actions" },
    ],
    sort: "Principal",
    text: (acl) =>
      [acl.principal, acl.permission, acl.operation, acl.resource_type, acl.resource_name, acl.host].join(" "),
    empty: nothing,
  });
}

/** @param {Context} context */
function users(context) {
  /** @type {Resource<{data: User[]}>} */
  const source = context.rest("users");
  const actions = (/** @type {User} */ user) => [
    actionButton(context, "Change password…", setPassword(user), {
      kind: "small",
      description: `Change password of ${user.user_name}`,
    }),
    actionButton(
      context,
      "Delete…",
      user.credentials.length > 1 ? deleteCredentials(user) : { type: "delete_user", user: user.user_name },
      { kind: "small", description: `Delete user ${user.user_name}` },
    ),
  ];
  return when(source, ({ data }) =>
    table(context, {
      label: "users",
      rows: data,
      columns: [
        { title: "User", cell: (user) => name(user.user_name), sort: (user) => user.user_name },
        {
          title: "Credentials",
          cell: (user) =>
            user.credentials.map((each) => `${each.mechanism} (${each.iterations} iterations)`).join(", "),
          kind: "prose",
        },
        {
          title: "ACLs",
          kind: "actions",
          cell: (user) =>
            h(
              "a",
              {
                href: `${context.link("security", "acls")}?${new URLSearchParams({ filter: `User:${user.user_name}` })}`,
              },
              "Show ACLs",
            ),
        },
        context.canChangeCluster && { title: "Actions", cell: actions, kind: "actions" },
      ],
      sort: "User",
      text: (user) => user.user_name,
      empty: empty("No SCRAM users", "Users of other mechanisms are not stored in the cluster.", "user"),
    }),
  );
}

/** @param {Context} context */
function quotas(context) {
  /** @type {Resource<{data: Quota[]}>} */
  const source = context.rest("client-quotas");
  const flatten = (/** @type {Quota} */ { entity, quotas: list }) => {
    const parts = entity.map(
      (part) => /** @type {const} */ ([part.entity_type.toLowerCase(), part.entity_name ?? "<default>"]),
    );
    const label = parts.map(([type, id]) => `${type === "ip" ? "IP" : words(type)} ${id}`).join(", ");
    return list.map((quota) => ({ ...quota, label, entity: Object.fromEntries(parts) }));
  };
  /** @param {ReturnType<typeof flatten>[number]} row */
  const remove = (row) =>
    !row.entity.ip &&
    actionButton(
      context,
      "Remove…",
      { type: "alter_quota", ...row.entity, delete: [row.name] },
      { kind: "small", description: `Remove ${row.name} of ${row.label}` },
    );
  return when(source, ({ data }) =>
    table(context, {
      label: "quotas",
      rows: data.flatMap(flatten),
      columns: [
        { title: "Client", cell: (row) => name(row.label), sort: (row) => row.label },
        { title: "Quota", cell: (row) => row.name, sort: (row) => row.name },
        {
          title: "Limit",
          cell: (row) => (row.name.endsWith("byte_rate") ? byteRate(row.value) : row.value),
          sort: (row) => row.value,
          kind: "number",
        },
        context.canChangeCluster && { title: "Actions", cell: remove, kind: "actions" },
      ],
      sort: "Client",
      text: (row) => `${row.label} ${row.name}`,
      empty: empty("No quotas", "No client is throttled."),
    }),
  );
}

const TABS = [
  { id: "acls", label: "ACLs", render: acls, action: { label: "Add ACL…", form: createAcl() } },
  { id: "users", label: "Users", render: users, action: { label: "Create user…", form: setPassword() } },
  { id: "quotas", label: "Quotas", render: quotas, action: { label: "Set quota…", form: SET_QUOTA } },
];

/** @param {Context} context */
export function securityView(context) {
  const current = TABS.find(({ id }) => id === context.parts[1]) ?? TABS[0];
  const actions =
    current?.action && actionButton(context, current.action.label, current.action.form, { kind: "primary" });
  return [
    pageHeader({ title: "Security", actions }),
    tabs(
      "Security",
      TABS.map(({ id, label }) => ({ label, href: context.link("security", id), isCurrent: id === current?.id })),
    ),
    h("div.card", null, current?.render(context)),
  ];
}
