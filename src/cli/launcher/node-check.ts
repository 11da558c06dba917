/** Ends the command on a Node that cannot run the program. The build puts this script ahead of the launcher and its imports. */
import { canRunProgram, REQUIRED_NODE } from '../../core/lib/runtime/node-versions.ts'

if (!canRunProgram(process.versions.node)) {
  const advice = `Install Node ${REQUIRED_NODE}, or Polycast's binary, which needs no Node.`
  process.stderr.write(`polycast: This is Node ${process.versions.node}, which is too old. ${advice}\n`)
  process.exit(1)
}
