/** Sends the JSON of the mock peer, after checking it against the OpenAPI document of the real one. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import Ajv from "ajv/dist/2020.js";

const document = JSON.parse(readFileSync(new URL("../../api/openapi.json", import.meta.url), "utf8"));

/** Forbids fields that a schema does not name. The parts of an `allOf` stay open, because together they describe one object. */
function close(schema, isPart = false) {
  const { properties = {}, items, additionalProperties, allOf = [] } = schema;
  if (!isPart && (schema.$ref || schema.oneOf || schema.properties)) schema.unevaluatedProperties = false;
  for (const inner of [...Object.values(properties), items, additionalProperties]) if (inner) close(inner);
  for (const part of allOf) close(part, true);
  return schema;
}
for (const schema of Object.values(document.components.schemas)) close(schema, true);

const ajv = new Ajv({ strict: false, validateFormats: false, inlineRefs: false }).addSchema(document, "api");
const checks = new Map();

function checked(schema, value, what) {
  if (!checks.has(schema))
    checks.set(schema, ajv.compile(close(JSON.parse(JSON.stringify(schema).replaceAll('"#/', '"api#/')))));
  const [check, text] = [checks.get(schema), JSON.stringify(value)];
  assert.ok(check(JSON.parse(text)), `${what} differs from the API: ${JSON.stringify(check.errors)}`);
  return text;
}

/** The routes with fewer placeholders are first. The ID of a node can contain slashes. */
const routes = Object.entries(document.paths)
  .sort(([a], [b]) => a.split("{").length - b.split("{").length || b.length - a.length)
  .map(([path, operations]) => [new RegExp(`${path.replace(/\{\w+\}/g, "[^/]+")}$`), operations]);

const schemaOf = (response) => response.content["application/json"].schema;
const live = document.paths["/api/live"].get.responses;

export function sendJson(request, response, status, body) {
  const { pathname } = new URL(request.url, "http://mock");
  const operation = routes.find(([route]) => route.test(pathname))?.[1][request.method.toLowerCase()];
  const text =
    status >= 400
      ? checked(schemaOf(live.default), { code: "failed", ...body }, `the error of ${pathname}`)
      : checked(schemaOf(operation.responses[status]), body, `the response of ${pathname}`);
  response.writeHead(status, { "content-type": "application/json" }).end(text);
}

/** The text of a message of `api/live`. */
export const liveText = (message) => checked(schemaOf(live[101]), message, "a message of api/live");
