/** The check and the log that the commands of `polycast kubernetes` share. */
import { failure } from '../../client/failure.ts'
import { printable } from '../../terminal/formatting.ts'

export async function mustBeInPod(): Promise<void> {
  if (process.env['KUBERNETES_SERVICE_HOST'] === undefined)
    throw await failure('usage', { reason: 'This command runs in a pod of the Helm chart, with a service account.' })
}

export function say(line: string): void {
  process.stdout.write(`${printable(line)}\n`)
}

export function complain(error: unknown): undefined {
  process.stderr.write(`polycast: ${printable(error instanceof Error ? error.message : String(error))}\n`)
}
