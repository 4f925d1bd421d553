/** Sends the JSON responses of the mock peer. Messages of the live stream go through `LiveClient.send`. */

export function sendJson(request, response, status, body) {
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
}
