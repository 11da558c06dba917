/** The executable for the processor that this machine does not have, as `npm run package` builds it. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { test } from 'node:test'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { imageBase } from '../../tools/packaging/image-base.ts'
import { Cluster } from '../testing/cluster.ts'
import { needs } from '../testing/shell.ts'
import { WITHOUT_NODE_SITE } from '../install/testing/no-node-site.ts'
import { Sender } from '../install/testing/sender.ts'
import { ROOT, VERSION } from '../install/testing/versions.ts'

const OTHER =
  process.arch === 'x64'
    ? ({ architecture: 'arm64', qemu: 'qemu-aarch64' } as const)
    : ({ architecture: 'x64', qemu: 'qemu-x86_64' } as const)

test('the executable for the other processor takes a delivery in an emulator', needs('mmdebstrap', OTHER.qemu), async (t) => {
  const cluster = await Cluster.open(t)
  const { architecture, qemu } = OTHER
  const args = [path.join(ROOT, 'dist/tools/package.js'), 'executable', '--arch', architecture, '--out', cluster.directory]
  const said = await runProgram(process.execPath, args, { env: WITHOUT_NODE_SITE })
  assert.match(said, /is from the npm package node-linux-\w+, checked against the pinned hash: .*SHASUMS256.txt cannot be fetched/)
  assert.match(await runProgram('sha256sum', ['--check', 'SHA256SUMS'], { cwd: cluster.directory }), /^install.sh: OK\npolycast-/)
  const libraries = await imageBase(ROOT, architecture, true)
  const source = await cluster.start('s')
  const member = await cluster.start('m', {
    main: path.join(cluster.directory, `polycast-${VERSION}-linux-${architecture}`),
    // The cluster passes the path of Node as the first argument. The executable needs no Node, so the launcher drops it.
    launcher: ['sh', '-c', `shift; exec ${qemu} -L "$0" "$@"`, libraries],
    join: [source],
  })
  const sender = new Sender(cluster, source, 'm', member.received(''))
  await sender.sees(VERSION)
  // On a busy machine the emulator takes longer to start the thread for transfers than a sender waits for the answer to its offer.
  await member.get(await cluster.file('own', Buffer.from('x')))
  await sender.deliver('first')
})
