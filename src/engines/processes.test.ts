/** Setup takes only the machine's own engines, and finds the containerd that Kubernetes uses. */
import assert from 'node:assert/strict'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { processFiles, SampleMachine } from './testing/sample-machine.ts'

test('a process in a container does not count, but a service with mounts of its own does', async (context) => {
  const machine = SampleMachine.with(
    context,
    {},
    {
      ...processFiles(1, ['/sbin/init'], { status: 'NSpid:\t1\n', cgroup: '0::/init.scope\n' }),
      ...processFiles(20, ['dockerd'], { status: 'NSpid:\t20\t1\n' }),
      ...processFiles(21, ['dockerd'], { status: 'NSpid:\t21\n', cgroup: '0::/kubepods.slice/cri-containerd-1.scope\n' }),
      ...processFiles(22, ['dockerd'], { status: 'NSpid:\t22\n', cgroup: '0::/system.slice/docker.service\n' }),
    },
  )
  for (const pid of [1, 21, 22]) {
    mkdirSync(join(machine.root, `proc/${pid}/ns`))
    symlinkSync(`mnt:[${pid}]`, join(machine.root, `proc/${pid}/ns/mnt`))
  }
  assert.deepEqual(
    (await machine.processes('dockerd')).map(({ pid }) => pid),
    [22],
  )
})

test('a containerd of k3s that hides its arguments is not set up as one of its own', async (context) => {
  const k3s = { k3s: 'k3s version v1.34.1+k3s1' }
  const child = { ...processFiles(7, ['/usr/local/bin/k3s server']), ...processFiles(8, ['containerd '], { stat: '8 (containerd) S 7' }) }
  const machines = [SampleMachine.with(context, {}, child), SampleMachine.with(context, k3s, processFiles(8, ['containerd']))]
  for (const machine of machines)
    assert.deepEqual(
      (await machine.setUp()).engines.map(({ name }) => name),
      ['k3s'],
    )
})

test('Talos, k0s and MicroK8s get their entries in files that they do not write anew', async (context) => {
  const withPath = (path: string): string => `version = 2\n[plugins."io.containerd.grpc.v1.cri".registry]\nconfig_path = "${path}"\n`
  const snap = '/var/snap/microk8s'
  const kinds: { config: string; files: Record<string, string>; written: string[] }[] = [
    {
      config: '/etc/cri/containerd.toml',
      files: {
        '/etc/cri/containerd.toml': 'version = 2\nimports = ["conf.d/cri.toml"]',
        '/etc/cri/conf.d/cri.toml': withPath('/etc/cri/conf.d/hosts'),
      },
      written: ['/etc/cri/conf.d/hosts/_default/hosts.toml'],
    },
    {
      config: '/etc/k0s/containerd.toml',
      files: { '/etc/k0s/containerd.toml': '# k0s_managed=true\nversion = 3\n' },
      written: ['/etc/k0s/containerd.d/certs.d/_default/hosts.toml', '/etc/k0s/containerd.d/polycast.toml'],
    },
    {
      config: `${snap}/7000/args/containerd.toml`,
      files: { [`${snap}/current/args/containerd-template.toml`]: withPath('${SNAP_DATA}/args/certs.d') },
      written: [`${snap}/current/args/certs.d/_default/hosts.toml`],
    },
  ]
  for (const { config, files, written } of kinds) {
    const processes = { ...processFiles(7, ['containerd', '--root', '/system']), ...processFiles(8, ['containerd', '--config', config]) }
    const report = await SampleMachine.with(context, {}, { ...files, ...processes }).setUp()
    assert.deepEqual(
      report.files
        .map(({ path }) => path)
        .filter((path) => !path.startsWith('/etc/polycast/'))
        .toSorted(),
      written,
    )
  }
})
