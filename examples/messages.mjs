// Publishes a message through the agent of this machine, and prints all on the topic until Ctrl-C: node examples/messages.mjs
import { connect } from 'polycast/topics'

const topics = await connect()
const greetings = await topics.subscribe('greetings/**')
await topics.publish('greetings/world', 'hello')
for await (const { topic, text } of greetings) process.stdout.write(`${topic}: ${text}\n`)
