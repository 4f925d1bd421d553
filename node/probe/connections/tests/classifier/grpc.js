// The server and the client of grpc-js for record.sh. They do the same as those in clients.py.
const grpc = require("@grpc/grpc-js");

const ADDRESS = "127.0.0.1:5002";
const same = (bytes) => bytes;
const method = (path, responseStream) => ({
  path,
  responseStream,
  requestStream: false,
  requestSerialize: same,
  requestDeserialize: same,
  responseSerialize: same,
  responseDeserialize: same,
});
const service = { call: method("/test/Call", false), watch: method("/test/Watch", true) };

function serve() {
  const server = new grpc.Server();
  server.addService(service, {
    call(call, respond) {
      const request = call.request.toString();
      if (request === "late error") call.sendMetadata(new grpc.Metadata());
      if (request.endsWith("error")) return respond({ code: grpc.status.UNAVAILABLE });
      setTimeout(() => respond(null, Buffer.alloc(request === "large" ? 20_000 : 6)), request === "slow" ? 1000 : 0);
    },
    watch(call) {
      call.write(Buffer.from("one"));
      call.write(Buffer.from("two"));
      call.end();
    },
  });
  server.bindAsync(ADDRESS, grpc.ServerCredentials.createInsecure(), () => {});
}

async function ask() {
  const Client = grpc.makeGenericClientConstructor(service);
  const client = new Client(ADDRESS, grpc.credentials.createInsecure(), { "grpc.enable_http_proxy": 0 });
  const call = (request, options = {}) => new Promise((done) => client.call(Buffer.from(request), options, done));
  for (let number = 0; number < 10; number++) await call("ok");
  for (let round = 0; round < 2; round++) {
    await Promise.all([...Array(8).fill("ok"), "error", "late error"].map((request) => call(request)));
  }
  await call("large");
  await client.watch(Buffer.alloc(0)).toArray();
  await call("slow", { deadline: Date.now() + 200 });
}

if (process.argv[2] === "server") serve();
else ask();
