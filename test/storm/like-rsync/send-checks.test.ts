/** Each check of the comparison fires when the outcome of a real send is spoiled in its way. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import type { Receipt } from '#src/agent/deliveries/orders/delivery-info.js'
import type { SafetyCheck } from '../safety/safety-checks.ts'
import type { Fault } from './send-checks.ts'
import { NEEDS, startPair, TwinSites, type Sabotage } from './twin-sites.ts'

/** Commands that run in the destination after the dry run or the send, and fields that are changed in their receipts. */
interface Spoiling {
  readonly afterDryRun?: string
  readonly afterSend?: string
  readonly dryRun?: Partial<Receipt>
  readonly send?: Partial<Receipt>
}

const FIRST = 'mkdir app && cd app && for name in same page key tool stale; do echo 1 > $name; done && chmod 644 *'
const AT_SOURCE = 'echo 2 > page && echo 1 > secret && chmod 600 key secret && chmod 755 tool && rm stale'
const AT_MEMBER = 'echo mine > mine && chmod 640 key tool && cp -p stale ../stale'

const error = { code: 'dest-not-writable', message: 'spoiled', advice: '', isRetryable: false, params: {} }
const none = { count: 0, paths: [] }

const SPOILINGS: Readonly<Record<Fault['kind'] | SafetyCheck, Spoiling>> = {
  loss: { afterSend: 'echo other > mine' },
  meant: { afterSend: 'mv ../stale stale' },
  refusal: { send: { status: 'failed', error } },
  'the dry run changes the member': { afterDryRun: 'touch same' },
  'the dry run foretells other changes': {
    dryRun: { preview: { written: none, replaced: none, adjusted: none, removed: none, unchanged: 5, lackingBytes: 0 } },
  },
  'the receipt counts other removals': { send: { files: { written: 3, unchanged: 1, removed: 0, changedHere: 0 } } },
  'a send writes outside its destination': { afterSend: 'echo 2 > ../neighbour/a' },
  'an entry differs from the source': { afterSend: 'echo 1 > page' },
  'an entry has another time': { afterSend: 'touch -d 2001-01-01 page' },
  'an unchanged file is rewritten': { afterSend: 'cp -p same new && mv new same' },
  'a mode does not follow the source': { afterSend: 'chmod 600 page' },
  'a file stays readable': { afterSend: 'chmod 640 key' },
  'a file is readable by more users than at its source': { afterSend: 'chmod 644 secret' },
  'the execute bit does not follow the source': { afterSend: 'chmod 640 tool' },
  'an entry gains bits that nobody gave': { afterSend: 'chmod 602 key' },
  'an entry goes that nobody has asked to remove': { afterSend: 'rm mine' },
  'an entry of the machine is changed': { afterSend: 'chmod 400 mine' },
  'an entry is left over': { afterSend: 'mkdir .polycast-00000000' },
}

function run(directory: string, script: string = ''): void {
  execFileSync('sh', ['-c', script], { cwd: directory })
}

test('each check finds its sabotage, and an honest send has no fault', NEEDS, async (t) => {
  const pair = await startPair(t, 0)
  const flags = { rules: [], times: true }
  const kindsAfter = async (name: string, spoiling: Spoiling): Promise<string[]> => {
    const sites = new TwinSites(pair, name)
    run(`${pair.directory}/${name}`, FIRST)
    assert.deepEqual((await sites.send({ flags, hasDryRun: false })).faults, [])
    run(sites.source, AT_SOURCE)
    run(sites.member.dest, AT_MEMBER)
    const sabotage: Sabotage = (answer, isDryRun) => {
      run(sites.member.dest, isDryRun ? spoiling.afterDryRun : spoiling.afterSend)
      return { ...answer, receipts: answer.receipts.map((receipt) => ({ ...receipt, ...(isDryRun ? spoiling.dryRun : spoiling.send) })) }
    }
    return (await sites.send({ flags, hasDryRun: true }, sabotage)).faults.map((fault) => fault.split(':')[0]!)
  }
  assert.deepEqual(await kindsAfter('honest', {}), [])
  for (const [index, [kind, spoiling]] of Object.entries(SPOILINGS).entries())
    assert.ok((await kindsAfter(`spoiled-${index}`, spoiling)).includes(kind), kind)
})
