/** The doctor's report: the findings of gossip, plus the trials of ports and the speeds of links. Clients import only the types. */
import { z } from 'zod'
import { examination, finding, gossipReport, multicastReport } from '../../cluster/gossip/examination/findings.ts'
import { milliseconds, optional, text } from '../../schemas/api-fields.ts'
import { answer, register } from '../../schemas/named-objects.ts'
import type { Inferred } from '../../schemas/inferred.ts'

const PORT_RESULTS = ['answered', 'refused', 'unreachable', 'silent', 'closed'] as const

export type PortTrial = Inferred<typeof portTrial>
const portTrial = answer('PortTrial', 'New connections between this node and a member, to the TCP ports that deliveries go by.', {
  port: z.int().describe('the port of the member'),
  to: z
    .object({ result: z.enum(PORT_RESULTS), reason: text })
    .describe('from this node to the member; `silent`: no connection came about, `closed`: one did, and no agent of that name answered'),
  from: z
    .object({ result: z.enum([...PORT_RESULTS, 'unknown']), reason: text })
    .describe('from the member to this node; `unknown`: it could not be asked to try'),
})

export type FullExamination = Inferred<typeof fullExamination>
const fullExamination = answer('Examination', 'One node or address, and what is wrong with it.', {
  ...examination.shape,
  /** Absent for this node itself, and if gossip has already found why the member is unreachable. */
  deliveries: optional(portTrial),
})

register(
  'MulticastReport',
  'Which nodes hear each other by multicast and broadcast, with findings, as this node sees it. Absent where multicast is off.',
  multicastReport,
)

const whole = z.int().min(0)

/** The speed of the last transfer from one member to another. */
export type LinkSpeed = Inferred<typeof linkSpeed>
const linkSpeed = z.object({
  from: text,
  to: text,
  bytesPerSec: whole,
  bytes: whole,
  at: milliseconds.describe('when the last of it arrived, ms since 1970'),
})

/** A machine's speed in its last transfers: that of its fastest link, or of its links to all `members` together if that is higher. */
export type MachineSpeed = Inferred<typeof machineSpeed>
const machineSpeed = z.object({ name: text, bytesPerSec: whole, bytes: whole, members: z.int().min(1), at: milliseconds })

export type FullReport = Inferred<typeof doctorReport>
export const doctorReport = answer('DoctorReport', 'The findings of an examination.', {
  ...gossipReport.shape,
  examined: z.array(fullExamination),
  cluster: optional(z.array(finding).describe('findings about a secured cluster as a whole; absent if a target was named')),
  links: z.array(linkSpeed).describe('the rates of the last transfers by link, the slowest first; with a target, only its links'),
  receivers: z.array(machineSpeed).describe('the same by the machine that received, all its links together; multicast is not included'),
})
