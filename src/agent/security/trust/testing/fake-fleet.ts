/** A cluster whose members a test sets by hand. Replacements go to one seed's files. */
import { addRevocations } from '../../../credentials/certificates/cluster-state.ts'
import type { Issuer } from '../../../credentials/certificates/issuer.ts'
import { replacement } from '../../../credentials/certificates/revocations.ts'
import type { Fleet } from '../machine-names.ts'

/** `isSilent`: whether it fails to answer. By default only a member that is listed as alive answers. */
export type FakeMembers = Map<string, NonNullable<ReturnType<Fleet['member']>> & { readonly isSilent?: boolean }>

export function fakeFleet(issuer: Issuer, selfName: string, members: FakeMembers = new Map()): Fleet {
  return {
    selfName,
    member: (name) => members.get(name),
    isAnswering: async (name) => !(members.get(name)?.isSilent ?? members.get(name)?.status !== 'alive'),
    replace: async (name, at) => void (await addRevocations(issuer.files, replacement(name, at))),
  }
}
