// The npm package as a program under test. README.md describes its arguments.

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { invite, open } from "../../../drivers/js/dist/index.js";

const [role, target, subject, extra] = process.argv.slice(2);
const invitation = subject ? readFileSync(target, "utf8") : target;
const lines = () => createInterface(process.stdin);

async function printItems(node, since) {
  for await (const item of await node.read("conformance/facts", { sources: "open", since })) {
    const { notice, first, last, seq, late } = item;
    const payload = typeof item.payload === "string" ? item.payload : undefined;
    console.log(JSON.stringify({ notice, first, last, seq, late, payload }));
  }
}

async function send(node, topic = subject) {
  for await (const line of lines()) await node.send(topic, line);
}

async function submit(node) {
  for await (const line of lines()) await node.submit(subject, line);
}

async function read(node, options) {
  const reader = await node.read(subject, { sources: "invited", since: "start", ...options });
  for (;;) {
    try {
      for await (const fact of reader.facts()) {
        console.log(fact.payload);
        if (options.resume) reader.commit();
      }
      return;
    } catch (error) {
      if (error.code !== "possible_loss") throw error;
      console.error(error.message);
      process.exitCode = 1;
    }
  }
}

async function work(node) {
  const worker = await node.read(subject, { sources: "invited", worker: true });
  const stopped = text(process.stdin).then(() => worker.close());
  for await (const job of worker.facts()) {
    await setTimeout(20);
    console.log(job.payload);
  }
  await stopped;
}

async function view(node) {
  for await (const change of await node.latest(subject, { sources: "invited" })) {
    if (change.topic) console.log(change.topic, "is", change.fact?.payload ?? "gone");
    else console.log(change.status ?? `loss: ${change.notice.text}`);
  }
}

async function serve(node) {
  const service = await node.serve("demo", subject);
  const stopped = text(process.stdin).then(() => service.close());
  console.error("serving");
  for await (const request of service) {
    console.log(Buffer.from(request.body).toString());
    request.reply(request.body);
  }
  await stopped;
}

async function call(node) {
  for await (const line of lines()) {
    let reply;
    while (!reply) {
      reply = await node.call("demo", extra, subject, Buffer.from(line)).catch((error) => {
        if (error.reason !== "no_responder") throw error;
        return setTimeout(100);
      });
    }
    console.log(Buffer.from(reply).toString());
  }
}

const roles = {
  subscriber: printItems,
  history: (node) => printItems(node, "start"),
  publisher: (node) => send(node, "conformance/out"),
  send,
  submit,
  follow: (node) => read(node, {}),
  resume: (node) => read(node, { untilNow: true, resume: `${target}.position` }),
  work,
  view,
  serve,
  call,
};

if (role === "sign") {
  console.log(await invite(invitation, extra, { read: [subject] }));
} else {
  const node = await open(invitation, {
    key: role === "follow" ? extra : undefined,
    unsealed: role === "send" && extra ? [extra] : undefined,
  });
  await roles[role](node);
  await node.close();
}
