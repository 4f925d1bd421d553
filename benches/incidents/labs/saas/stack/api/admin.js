const { log, User, Note, Attachment, mongo } = require('./backends');

const commands = {
  seed: () =>
    User.bulkWrite(
      [...Array(60).keys()].map((n) => ({
        updateOne: { filter: { name: `user${n}` }, update: { password: 'made-up' }, upsert: true },
      })),
    ),
  tidy: () => Attachment.collection.drop(),
  unlock: (admin) => admin.command({ fsyncUnlock: 1 }),
  async backup(admin) {
    log.info('backup started');
    await admin.command({ fsync: 1, lock: true });
    const response = await fetch('https://s3.storage.test/backups/acme', {
      method: 'POST',
      body: JSON.stringify({ notes: await Note.find().limit(500) }),
    });
    if (!response.ok) throw new Error(`upload failed with ${response.status}`);
    await admin.command({ fsyncUnlock: 1 });
    log.info('backup finished');
  },
};
mongo()
  .then(({ connection }) => commands[process.argv[2]](connection.db.admin()))
  .then(() => process.exit(0));
