/** The entry of the process that `--ssh` starts on each host. It leaves out the table of commands, which would slow its start. */
import { serveOperator } from '../../ssh/host/host-process.ts'
import { requireHash } from '../hash-check.ts'
import { version } from '../package-version.ts'

void requireHash().then(() => serveOperator(version(), process.argv.slice(3)))
