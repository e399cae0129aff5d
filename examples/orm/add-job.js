// Adds a job of BullMQ in a transaction of Drizzle. BullMQ chooses the script and encodes its arguments, as for
// queue.add. It does not document these interfaces, so package.json pins its version.
import { Job } from 'bullmq';
import scripts from 'bullmq/dist/cjs/scripts/index.js';
import { sql } from 'drizzle-orm';

// BullMQ's scripts report a failure as a negative number, but only an error undoes the transaction.
const failing = (script) => `local result = (function() ${script} end)()
if type(result) == 'number' and result < 0 then return redis.error_reply('ERR BullMQ returned ' .. result) end`;

export async function addJob(tx, queue, name, data, options = {}) {
  const job = new Job(queue, name, data, { ...queue.defaultJobOptions, ...options }, options.jobId);
  const client = {
    async runCommand(nameAndVersion, args) {
      const { content, keys } = scripts[nameAndVersion.split(':')[0]];
      const words = JSON.stringify(['EVAL', failing(content), keys, ...args.slice(0, keys)]);
      const [packed, json, packedOptions] = args.slice(keys); // MessagePack is binary
      await tx.run(sql`INSERT INTO hf_commands(words, arg1, arg2, arg3)
                       VALUES (${words}, ${packed}, ${json}, ${packedOptions})`);
    },
  };
  const parent = job.parentKey && { parentKey: job.parentKey, parentDependenciesKey: `${job.parentKey}:dependencies` };
  job['validateOptions'](job.asJSON());
  await queue.getBackend().addJobToTransaction(client, job.asJSON(), job.id, parent);
}
