/** The command of the npm package, as npm installs it. npm.test.ts has the whole package, the upgrade and the release tags. */
import path from 'node:path'
import { test } from 'node:test'
import { packTarball, stagePackage } from '../../tools/packaging/npm-package.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { Cluster } from '../testing/cluster.ts'
import { Sender } from './testing/sender.ts'
import { ROOT, smallCopy, VERSION } from './testing/versions.ts'

test('npm installs the tarball globally, and an agent of the installed command takes a delivery', async (t) => {
  const cluster = await Cluster.open(t)
  const [staged, prefix] = ['staged', 'prefix'].map((name) => path.join(cluster.directory, name)) as [string, string]
  await stagePackage(ROOT, staged)
  const tarball = await packTarball(await smallCopy(staged, path.join(cluster.directory, 'small'), VERSION), cluster.directory)
  await runProgram('npm', ['install', '--global', '--prefix', prefix, '--no-audit', '--no-fund', '--prefer-offline', tarball], {
    cwd: cluster.directory,
  })
  const source = await cluster.start('s')
  const member = await cluster.start('m', { main: path.join(prefix, 'bin/polycast'), join: [source] })
  const sender = new Sender(cluster, source, 'm', member.received(''))
  await sender.sees(VERSION)
  await sender.deliver('first')
})
