/**
 * Each release is built and fills a data directory, and today's agent goes on from there. A release that has no recording in
 * test/testdata/releases gets one, which the tests of CI then use.
 */
import assert from 'node:assert/strict'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { programOf, RELEASES, skipWithout, VERSION_0_6 } from '../interop/testing/released-programs.ts'
import { upgradeInPlace } from '../interop/testing/upgrade-in-place.ts'
import { Cluster, runCli } from '../testing/cluster.ts'
import { heldBy, LISTING, record, TESTDATA } from '../testing/recorded-directory.ts'

for (const [version, commit] of Object.entries(RELEASES)) {
  const skip = skipWithout(commit)

  test(`the data of ${version} is whole after a restore, after an upgrade, and back at the last release`, { skip }, async (t) => {
    const cluster = await Cluster.open(t)
    const main = programOf(commit)
    const old = await cluster.start('recorded', { main })
    const peer = await cluster.start('peer', { main, join: [old] })
    await cluster.joined(old, peer)
    for (const [from, to] of [
      [old, peer],
      [peer, old],
    ] as const) {
      // Version 0.1 refuses the field `here`.
      const order = { selector: `name=${to.name}`, dest: from.name, here: undefined }
      const { contentId } = await from.send(await cluster.file(from.name, Buffer.from(`from ${from.name}`)), order)
      await to.api('PUT', `/v1/contents/${contentId}/pin`)
    }
    const held = await heldBy(old)
    assert.match(JSON.stringify(held), /"peerdone".*"from peer"/)
    await Promise.all([old.end('SIGTERM'), peer.end('SIGTERM')])
    const recording = path.join(TESTDATA, 'releases', `${version}.txt`)
    writeFileSync(path.join(old.dataDirectory, LISTING), JSON.stringify(held))
    // A recorded agent must not look for the members that it knew.
    rmSync(path.join(old.dataDirectory, 'gossip/snapshot'), { force: true })
    if (!existsSync(recording)) record(old.dataDirectory, recording)

    const [backup, restored] = [path.join(cluster.directory, 'old.tar.gz'), path.join(cluster.directory, 'restored')]
    assert.equal((await runCli('backup', backup, '--data', old.dataDirectory)).code, 0)
    assert.equal((await runCli('restore', backup, '--data', restored)).code, 0)
    const { dataDirectory } = old
    for (const start of [{ dataDirectory: restored }, { dataDirectory }, { dataDirectory, main: programOf(VERSION_0_6) }]) {
      const agent = await cluster.start('recorded', start)
      assert.deepEqual(await heldBy(agent), held)
      await agent.end('SIGTERM')
    }
  })

  // The first two builds lack commands of this test. CI has this test for the last release.
  if (!['0.1.0', '0.2.0-first'].includes(version) && commit !== VERSION_0_6)
    test(`a secured cluster of ${version} goes on delivering after an upgrade and a chown -R`, { skip }, (t) =>
      upgradeInPlace(t, programOf(commit)),
    )
}
