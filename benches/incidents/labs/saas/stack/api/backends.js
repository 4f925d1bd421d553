const mongoose = require('mongoose');
const log = require('pino')({ base: undefined });
const model = (name, fields) => mongoose.model(name, new mongoose.Schema(fields, { timestamps: true }));

exports.log = log;
exports.User = model('User', { name: { type: String, index: true }, password: String });
exports.Note = model('Note', { owner: { type: String, index: true }, title: String, tag: String });
exports.Activity = model('Activity', { owner: String, what: String });
exports.Attachment = model('Attachment', { owner: String, content: Buffer });
exports.mongo = () => mongoose.connect(process.env.MONGO_URL, { serverSelectionTimeoutMS: 10000 });
exports.nats = () => require('nats').connect({ servers: process.env.NATS_URL, maxReconnectAttempts: -1 });
exports.redis = (options) =>
  new (require('ioredis'))(process.env.REDIS_URL, options).on('error', (err) => log.error({ err }, 'redis error'));
