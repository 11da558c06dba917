/** Further builds of the executable: one that loads all its parts, and the next version, for an upgrade during a transfer. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { after, test } from 'node:test'
import { buildExecutable } from '../../tools/packaging/executable.ts'
import { filesBelow, putFile, readJson } from '../../tools/packaging/file-tree.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { Cluster, sha256, until } from '../testing/cluster.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { EmptyDebian, firstMachine, ON_DEBIAN } from '../install/testing/empty-debian.ts'
import { succeed } from '../install/testing/sender.ts'
import { copyWith, NEXT_VERSION, ROOT, VERSION } from '../install/testing/versions.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'NOT RUN: executables are built on Linux' }

const built = new BuiltPackages()
after(() => built.remove())

test('the executable loads every module and dependency, in workers too, and reads every other file of the package', ON_LINUX, async (t) => {
  const { directory } = await Cluster.open(t)
  const probe = await copyWith(await built.staged(), path.join(directory, 'probe'), { bin: { polycast: 'dist/probe.js' } })
  const files = (await filesBelow(path.join(probe, 'dist'))).filter((file) => !/\.(?:d\.ts|map)$/.test(file))
  const isPage = (file: string): boolean => file.startsWith('dashboard/page/')
  const modules = files
    .filter((file) => !isPage(file) && !/(?:main|worker|command-line|host-entry)\.js$|^bundle\//.test(file))
    .map((file) => `./${file}`)
  const others = ['../package.json', ...files.filter(isPage)]
  const manifest = await readJson<Record<string, object>>(path.join(ROOT, 'package.json'))
  // This package has only subpaths. The modules import those that they need.
  const dependencies = Object.keys({ ...manifest['dependencies'], ...manifest['optionalDependencies'] }).filter(
    (name) => name !== '@exodus/bytes',
  )
  await putFile(
    path.join(probe, 'dist/probe.js'),
    `import { createHash } from 'node:crypto'
    import { readFile } from 'node:fs/promises'
    import { createRequire } from 'node:module'
    import { isMainThread, Worker } from 'node:worker_threads'
    for (const name of ${JSON.stringify([...dependencies, ...modules])}) await import(name)
    createRequire(import.meta.url)('koffi').load(null).func('int getpid()')()
    const copies = new Set((await readFile('/proc/self/maps', 'utf8')).match(/[^ ]+[.]node\\b/g))
    if (copies.size !== 2) throw new Error('all threads should share one copy of each addon: ' + [...copies])
    if (isMainThread) await import('./keys-probe.js')
    if (isMainThread) new Worker(new URL(import.meta.url))
    else for (const name of ${JSON.stringify(others)})
      console.log(createHash('sha256').update(await readFile(new URL(name, import.meta.url))).digest('hex'))`,
  )
  // AWS's package loads most of its modules only when it is asked for keys.
  await putFile(
    path.join(probe, 'dist/keys-probe.js'),
    `import assert from 'node:assert'
    import { once } from 'node:events'
    import { writeFileSync } from 'node:fs'
    import { createServer } from 'node:http'
    import { findAccess } from './agent/transfer/sources/s3/find-access.js'
    const keys = '<Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey></Credentials>'
    const sts = createServer((_, response) => response.end('<R><AssumeRoleResult>' + keys + '</AssumeRoleResult></R>'))
    await once(sts.listen(0, '127.0.0.1'), 'listening')
    const AWS_CONFIG_FILE = ${JSON.stringify(path.join(directory, 'aws-config'))}
    writeFileSync(AWS_CONFIG_FILE, '[default]\\nrole_arn=r\\nsource_profile=a\\n[profile a]\\naws_access_key_id=a\\naws_secret_access_key=s')
    const environment = { HOME: '/nonexistent', AWS_CONFIG_FILE, AWS_ENDPOINT_URL: 'http://127.0.0.1:' + sts.address().port }
    assert.equal((await findAccess({}, environment)).credentials.accessKeyId, 'role')
    sts.close()`,
  )
  const { file } = await buildExecutable(ROOT, probe, await built.dependencies(), path.join(directory, 'polycast'))
  const hashes = others.map((name) => `${sha256(readFileSync(path.join(probe, 'dist', name)))}\n`)
  assert.equal(await runProgram(file, [], { env: { NODE_OPTIONS: '--require ./of-another-program.js' } }), hashes.join(''))
})

test('the executable on an empty Debian, for a user without a home and with /tmp mounted noexec', ON_DEBIAN, async (t) => {
  for (const version of [VERSION, NEXT_VERSION]) await built.executable(version)
  const machine = await EmptyDebian.boot(t, built.out)
  if (machine === undefined) return
  await machine.must(`install /mnt/polycast-${VERSION} /usr/local/bin/polycast; install -d -o nobody /srv/data`)
  const asNobody = 'exec setpriv --reuid=nobody --regid=nogroup --clear-groups env HOME=/nonexistent'

  await machine.must('for folder in /tmp /var/tmp /dev/shm; do mount -t tmpfs -o noexec tmpfs $folder; done')
  const refused = await machine.run(`${asNobody} polycast agent --data /srv/data`)
  assert.equal(refused.code, 1)
  assert.match(
    refused.stderr,
    /^polycast: blake.* cannot be unpacked and loaded in \/tmp \(.*\/nonexistent \(ENOENT\)\.\n {2}Set TMPDIR .*\n$/,
  )
  await machine.must('mount -o remount,exec /var/tmp')

  const { sender, join } = await firstMachine(t, machine, '/srv/data/files')
  await machine.must(`${asNobody} ${join} --data /srv/data`)
  const startAgent = () => machine.start(`echo $$ > /run/agent.pid; ${asNobody} polycast agent --data /srv/data --drain-timeout 10m`)
  const old = startAgent()
  await sender.sees(VERSION)
  await sender.deliver('first')
  await machine.must(`name=$(printf '/tmp/Caf\\351'); echo x > "$name"; polycast send "$name" --to name=m --here --dest latin1`)

  const finish = await sender.beginSlowly('second')
  await machine.must(`install /mnt/polycast-${NEXT_VERSION} /usr/local/bin/polycast; kill $(cat /run/agent.pid)`)
  await until('the old agent waits', () => old.complained().includes('waiting for transfers'))
  await finish()
  await succeed(old.result)
  const next = startAgent()
  await sender.sees(NEXT_VERSION)

  await machine.must('kill $(cat /run/agent.pid); rm /usr/local/bin/polycast')
  await succeed(next.result)
  assert.equal(await machine.must('find /tmp /var/tmp /dev/shm -name ".polycast-*" -o -name "*.node"'), '')
  await sender.assertKept('first')
})
