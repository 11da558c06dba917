/** Outputs that are killed at any moment, as by a power cut or the OOM killer, and then resumed. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { writeOutput } from './output.ts'
import { SampleHost, temporaryDirectory, treeOf, versionFiles } from './testing/sample-source.ts'

const WORKER = join(import.meta.dirname, 'testing', 'output-until-killed.worker.js')

/**
 * Runs an output in its own process, which is killed before the given call that changes the disk. If it survives, returns the number of
 * such calls.
 */
function runUntil(call: number, args: readonly string[]): number | undefined {
  const { status, signal, stdout, stderr } = spawnSync(process.execPath, [WORKER, ...args, String(call)], { encoding: 'utf8' })
  assert.ok(signal === 'SIGKILL' || status === 0, stderr)
  return signal === 'SIGKILL' ? undefined : Number(stdout)
}

/** Files by their paths. The staging directories of a killed output are removed, as an agent does at its start. */
function found(directory: string): Record<string, string> {
  const files: Record<string, string> = {}
  for (const name of fs.readdirSync(directory)) {
    const path = join(directory, name)
    if (/^\.polycast-[0-9a-f]{8}$/.test(name)) fs.rmSync(path, { recursive: true })
    else if (fs.statSync(path).isFile()) files[name] = fs.readFileSync(path, 'utf8')
    else for (const [below, text] of Object.entries(found(path))) files[`${name}/${below}`] = text
  }
  return files
}

test('an output that is killed at any call leaves whole files, and the next one finishes it and counts all changes', async (context) => {
  const [site, records] = [join(temporaryDirectory(context), 'site'), temporaryDirectory(context)]
  const options = { overwrite: true, rescueRoots: [join(site, '../rescued')] }
  const deliver = (version: number) => writeOutput(treeOf(versionFiles(version)), site, options, new SampleHost(records))
  await deliver(0)
  fs.writeFileSync(join(site, 'mine'), 'of this machine')
  const calls = runUntil(0, [site, records, '1'])
  assert.ok(calls !== undefined && calls > 20)
  // Each round ends somewhere else, and all kinds of calls have their turn.
  for (let version = 2, call = 1; call <= calls; version++, call += 3) {
    assert.equal(runUntil(call, [site, records, String(version)]), undefined)
    const between = Object.entries(found(site))
    for (const [name, text] of between)
      if (name.startsWith('changed/')) assert.match(text, new RegExp(`^version ${version - 1}$|^version ${version}$`))
    assert.equal(between.filter(([name]) => name.startsWith('same/')).length, 4)
    const { files } = await deliver(version)
    assert.deepEqual(found(site), { ...versionFiles(version), mine: 'of this machine' }, `call ${call}`)
    assert.deepEqual([files.written + files.unchanged, files.changedHere, files.rescued], [12, 0, undefined], `call ${call}`)
  }
})
