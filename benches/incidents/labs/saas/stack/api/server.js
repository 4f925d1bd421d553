const express = require('express');
const { randomUUID } = require('crypto');
const { Queue } = require('bullmq');
const { rateLimit } = require('express-rate-limit');
const { log, User, Note, Attachment, ...connect } = require('./backends');

const app = express();
const redis = connect.redis();
const mails = new Queue('mail', { connection: redis });
const wrap = (handler) => (req, res, next) => handler(req, res, next).catch(next);
let events;

async function billing(path, body) {
  const response = await fetch(process.env.BILLING_URL + path, {
    method: body ? 'POST' : 'GET',
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json' },
    signal: AbortSignal.timeout(12000),
  });
  const text = await response.text();
  if (!response.ok && response.status !== 402) throw new Error(`billing responded with ${response.status}`);
  return [response.status, JSON.parse(text)];
}

app.set('trust proxy', Number(process.env.TRUST_PROXY) || false);
app.get('/health', (req, res) => res.json({ ok: true }));
app.use((req, res, next) => {
  const begun = Date.now();
  res.on('close', () =>
    log.info(
      {
        method: req.method,
        url: req.originalUrl,
        status: res.writableEnded ? res.statusCode : undefined,
        ip: req.ip,
        ms: Date.now() - begun,
      },
      res.writableEnded ? 'request completed' : 'request aborted',
    ),
  );
  next();
});
app.use(rateLimit({ windowMs: 60000, limit: 30 }), express.json());

app.post(
  '/api/login',
  wrap(async (req, res) => {
    const user = await User.findOne({ name: req.body.name });
    if (user?.password !== req.body.password) {
      log.warn({ user: req.body.name }, 'login failed');
      return res.status(401).json({ error: 'wrong name or password' });
    }
    const token = randomUUID();
    await redis.set(`session:${token}`, user.name, 'EX', 300);
    res.json({ token });
  }),
);

const signedIn = wrap(async (req, res, next) => {
  const name = await redis.get(`session:${req.get('authorization')}`);
  req.user = name && (await User.findOne({ name }));
  if (req.user) next();
  else res.status(401).json({ error: 'please sign in' });
});

app.get('/api/me', signedIn, (req, res) => res.json({ name: req.user.name }));
app.get(
  '/api/notes',
  signedIn,
  wrap(async (req, res) => {
    const tag = req.body.tag || req.query.tag;
    res.json(await Note.find({ owner: req.user.name, ...(tag && { tag }) }).limit(20));
  }),
);
app.post(
  '/api/notes',
  signedIn,
  wrap(async (req, res) => {
    const note = await Note.create({ owner: req.user.name, title: req.body.title });
    events.publish('activity', JSON.stringify({ owner: req.user.name, what: 'note created' }));
    await mails.add('note-shared', { id: note.id }, { attempts: 3, backoff: 2000, removeOnComplete: true });
    res.status(201).json({ id: note.id });
  }),
);
app.post(
  '/api/import',
  signedIn,
  wrap(async (req, res) => {
    // stands for a download of the customer's files
    for (let n = 0; n < req.body.files; n++)
      await Attachment.collection.insertOne({ owner: req.user.name, content: Buffer.alloc(8e6, n) });
    res.status(201).json({});
  }),
);
app.get(
  '/api/invoices',
  signedIn,
  wrap(async (req, res) => res.json((await billing(`/customers/${req.user.name}/payments`))[1])),
);
app.post(
  '/api/checkout',
  signedIn,
  wrap(async (req, res) => {
    const [status, body] = await billing('/payments', { customer: req.user.name, cents: 900, card: req.body.card });
    res.status(status).json(body);
  }),
);
app.use((err, req, res, next) => {
  log.error({ err, url: req.originalUrl }, 'request failed');
  res.status(500).json({ error: 'internal error' });
});

Promise.all([connect.nats(), connect.mongo()]).then(([nats]) => {
  events = nats;
  app.listen(3000, () => log.info(`api ${process.env.VERSION} listens on 3000`));
});
