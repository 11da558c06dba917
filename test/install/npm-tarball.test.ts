/** The npm package as most users install it. npm.test.ts has the upgrade and the release tags. */
import { mkdtempSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { packTarball, stagePackage } from '../../tools/packaging/npm-package.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { Cluster } from '../testing/cluster.ts'
import { Sender } from './testing/sender.ts'
import { ROOT, VERSION } from './testing/versions.ts'

test('npm installs the tarball globally, and an agent of the installed command takes a delivery', async (t) => {
  const cluster = await Cluster.open(t)
  const [staged, prefix] = ['staged', 'prefix'].map((name) => path.join(cluster.directory, name)) as [string, string]
  await stagePackage(ROOT, staged)
  const tarball = await packTarball(staged, mkdtempSync(path.join(cluster.directory, 'packed-')))
  await runProgram('npm', ['install', '--global', '--prefix', prefix, '--no-audit', '--no-fund', '--prefer-offline', tarball], {
    cwd: cluster.directory,
  })
  const source = await cluster.start('s')
  const member = await cluster.start('m', { main: path.join(prefix, 'bin/polycast'), join: [source] })
  const sender = new Sender(cluster, source, 'm', member.received(''))
  await sender.sees(VERSION)
  await sender.deliver('first')
})
