const { Worker } = require('bullmq');
const { log, Activity, ...connect } = require('./backends');

new Worker(
  'mail',
  async (job) => {
    const response = await fetch('https://api.mail.test/v1/send', {
      method: 'POST',
      body: JSON.stringify(job.data),
      signal: AbortSignal.timeout(15000),
    });
    await response.text();
    if (!response.ok) throw new Error(`mail API responded with ${response.status}`);
  },
  { connection: connect.redis({ maxRetriesPerRequest: null }), concurrency: 4 },
)
  .on('completed', (job) => log.info({ job: job.id, name: job.name }, 'job completed'))
  .on('failed', (job, err) => log.error({ job: job?.id, attempt: job?.attemptsMade, err }, 'job failed'))
  .on('error', (err) => log.error(`worker error: ${err.message || err.code}`));

Promise.all([connect.nats(), connect.mongo()]).then(async ([nats]) => {
  log.info(`worker ${process.env.VERSION} started`);
  for await (const message of nats.subscribe('activity'))
    Activity.create(message.json()).catch((err) => log.error({ err }, 'activity not stored'));
});
