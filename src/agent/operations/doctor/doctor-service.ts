/** Loads the doctor when this node or another member first needs it. */
import type { GossipClient } from '../../cluster/gossip/gossip-client.ts'
import type { AgentDataPlane } from '../../transfer/data-plane/data-plane-client.ts'
import type { Doctor, OwnTroubles } from './doctor.ts'
import type { DoctorTrust } from './introductions.ts'

/** Starts to answer the queries of other members, and returns a getter of the doctor. Deliveries write to `directories`. */
export function serveDoctor(
  gossip: GossipClient,
  dataPlane: AgentDataPlane,
  { directories, ...troubles }: Omit<OwnTroubles, 'fullDisk'> & { readonly directories: () => readonly string[] },
  trust?: () => Promise<DoctorTrust>,
): () => Promise<Doctor> {
  let loading: Promise<Doctor> | undefined
  const load = async (): Promise<Doctor> => {
    const [{ Doctor }, { fullDiskAmong }] = await Promise.all([import('./doctor.ts'), import('./full-disks.ts')])
    return new Doctor(gossip, dataPlane, { ...troubles, fullDisk: () => fullDiskAmong(directories()) }, trust)
  }
  const doctor = (): Promise<Doctor> => (loading ??= load())
  gossip.onConsultation((query) => {
    // Answering fails if this node stops meanwhile; the asker then times out.
    doctor()
      .then((loaded) => loaded.answer(query))
      .catch(() => undefined)
  })
  return doctor
}
