/** Loads the doctor when this node or another member first needs it. */
import type { PolycastError } from '../../base/errors.ts'
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import type { Doctor } from './doctor.ts'
import type { DoctorTrust } from './introductions.ts'

/** Starts to answer the queries of other members, and returns a getter of the doctor. See `Doctor` for the arguments. */
export function serveDoctor(
  gossip: GossipClient,
  dataPlane: AgentDataPlane,
  blockages: () => readonly PolycastError[],
  trust?: () => Promise<DoctorTrust>,
): () => Promise<Doctor> {
  let loading: Promise<Doctor> | undefined
  const doctor = (): Promise<Doctor> =>
    (loading ??= import('./doctor.ts').then(({ Doctor }) => new Doctor(gossip, dataPlane, trust, blockages)))
  gossip.onConsultation((query) => {
    // Answering fails if this node stops meanwhile; the asker then times out.
    doctor()
      .then((loaded) => loaded.answer(query))
      .catch(() => undefined)
  })
  return doctor
}
