// A stand-in for a Kafka Connect worker, with the routes that the console uses.

import { once } from "node:events";
import { createServer } from "node:http";

const TRACE = `org.apache.kafka.connect.errors.ConnectException: Exiting WorkerSinkTask due to unrecoverable exception.
\tat org.apache.kafka.connect.runtime.WorkerSinkTask.deliverMessages(WorkerSinkTask.java:636)
\tat org.apache.kafka.connect.runtime.WorkerTask.run(WorkerTask.java:281)
Caused by: java.net.ConnectException: Connection refused
\tat java.base/sun.nio.ch.Net.pollConnect(Native Method)
\t... 11 more
`;

/** Starts a worker. `connectors` maps names to `{type, tasks, config}`. */
export async function startConnect(sandbox, connectors) {
  const instance = (state, id) => ({
    id,
    state,
    worker_id: `connect-${(id ?? 0) + 1}:8083`,
    trace: state === "FAILED" ? TRACE : undefined,
  });
  const all = new Map(
    Object.entries(connectors).map(([name, each]) => [
      name,
      { ...each, name, state: "RUNNING", tasks: Array(each.tasks).fill("RUNNING") },
    ]),
  );
  const info = ({ name, type, config }) => ({ name, type, config: { name, ...config }, tasks: [] });
  const status = ({ name, type, state, tasks }) => ({
    name,
    type,
    connector: instance(state),
    tasks: tasks.map(instance),
  });
  const respond = (method, [collection, name, verb]) => {
    if (collection !== "connectors") return [200, []];
    if (name === undefined)
      return [
        200,
        Object.fromEntries([...all].map(([key, each]) => [key, { info: info(each), status: status(each) }])),
      ];
    const connector = all.get(name);
    if (!connector) return [404, { error_code: 404, message: `Connector ${name} not found` }];
    if (method === "GET")
      return [
        200,
        verb === "status" ? status(connector) : verb === "config" ? info(connector).config : info(connector),
      ];
    if (method === "DELETE") all.delete(name);
    connector.state = { pause: "PAUSED", stop: "STOPPED" }[verb] ?? "RUNNING";
    // A stopped connector has no tasks.
    connector.tasks = Array(verb === "stop" ? 0 : connectors[name].tasks).fill(connector.state);
    return [202, status(connector)];
  };
  const server = createServer((request, response) => {
    const [code, body] = respond(request.method, request.url.split("?")[0].split("/").slice(1).map(decodeURIComponent));
    response.writeHead(code, { "Content-Type": "application/json" }).end(JSON.stringify(body));
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  sandbox.defer(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${server.address().port}`, connectors: all };
}
