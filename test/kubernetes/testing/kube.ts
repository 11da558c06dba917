/** A real Kubernetes cluster for one test, made by the script `kube`. Its commands run as an operator's would, in the project's folder. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { TestContext } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { ROOT } from '../../install/testing/versions.ts'
import { PATIENCE_MS, watchCli, type CliResult } from '../../testing/cluster.ts'
import { pathOf } from '../../testing/shell.ts'

const SCRIPT = path.join(ROOT, 'test/kubernetes/testing/kube')
const TOOLS = path.join(ROOT, '.work/kubelet')
const PROGRAMS = ['containerd', 'runc', 'iptables', 'ip', 'docker-registry', 'skopeo', 'dnsmasq', 'busybox', 'openssl', 'mmdebstrap']
const MANUAL = readFileSync(path.join(ROOT, 'docs/operating/kubernetes.md'), 'utf8')

export const UPGRADE = 'helm upgrade polycast deploy/helm/polycast -n polycast'
export const ROLLED_OUT = 'k rollout status statefulset/polycast-seeds; k rollout status ds/polycast-agents'
export const AT_SEED = 'k exec polycast-seeds-0 -c agent -- polycast'
/** Prints the join tokens. */
export const TOKENS = 'k get secret polycast-seed-token polycast-node-token -o jsonpath={..data.token}'

/** The command that starts the pod on-NODE. */
export function runOn(node: string, image: string): string {
  const overrides = JSON.stringify({ spec: { nodeSelector: { 'kubernetes.io/hostname': node } } })
  return `kubectl run on-${node} --image registry.example.com/${image} --overrides '${overrides}'`
}

/** The first block of commands below a heading of the manual's page. */
export function blockOf(heading: string): string {
  return /```sh\n([^]*?)```/.exec(MANUAL.slice(MANUAL.indexOf(`# ${heading}\n`)))![1]!
}

export class Kube {
  readonly directory: string = mkdtempSync(path.join(tmpdir(), 'polycast-kube-'))
  readonly #helmFolder: string

  private constructor(helmFolder: string) {
    this.#helmFolder = helmFolder
  }

  /** Undefined where there can be none; the test is skipped then, and says why. */
  static async open(t: TestContext, nodes: number, helm: 'helm' | 'helm3'): Promise<Kube | undefined> {
    const helmFolder = path.join(ROOT, '.work', helm, 'bin')
    const files = [path.join(TOOLS, 'bin/kubelet'), path.join(helmFolder, 'helm'), '/usr/lib/cni/ptp']
    const missing = PROGRAMS.find((name) => pathOf(name) === '') ?? files.find((file) => !existsSync(file))
    if (missing !== undefined) return t.skip(`NOT RUN: Kubernetes needs ${missing}`) as undefined
    const kube = new Kube(helmFolder)
    t.after(() => kube.run('down'))
    const { code, stderr } = await kube.#try(['check'])
    if (code !== 0) return t.skip(`NOT RUN: Kubernetes needs root, namespaces, overlays and cgroups v1: ${stderr.trim()}`) as undefined
    await kube.run('up', String(nodes), String(process.pid))
    return kube
  }

  /** Runs a command of the script, and gives its output. */
  async run(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.#try(args)
    if (code !== 0) assert.fail(`${args.at(-1)}\n${stdout}${stderr}${await this.#state()}`)
    return stdout
  }

  /** Runs lines of a shell that has kubectl and helm. Each must succeed. */
  shell(lines: string): Promise<string> {
    return this.run(...this.#shell(lines))
  }

  /** Repeats such lines until they succeed. */
  async until(lines: string): Promise<string> {
    for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await sleep(500)) {
      const { code, stdout } = await this.#try(this.#shell(lines))
      if (code === 0) return stdout
    }
    return this.shell(lines)
  }

  #shell(lines: string): string[] {
    const script = `PATH="${this.#helmFolder}:$PATH"; k() { kubectl -n polycast "$@"; }\n${lines}`
    return ['client', 'timeout', String(PATIENCE_MS / 1000), 'bash', '-ec', script]
  }

  async #state(): Promise<string> {
    const lines =
      'kubectl get nodes,pods -A -o wide; k logs -l app.kubernetes.io/name=polycast --all-containers --prefix --ignore-errors --tail 8'
    return (await this.#try(this.#shell(lines))).stdout
  }

  #try(args: readonly string[]): Promise<CliResult> {
    const env = { PATH: process.env['PATH'], KUBE_DIR: this.directory, KUBE_TOOLS: TOOLS }
    return watchCli(spawn(SCRIPT, args, { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'pipe'] })).result
  }
}
