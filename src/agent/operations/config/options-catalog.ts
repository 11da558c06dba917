/** Options of the catalog, where moved names and the coordinators of rolling deliveries are decided. */

export const CATALOG_OPTIONS = {
  catalog: {
    key: 'catalog',
    kind: 'catalog',
    default: 'embedded',
    placeholder: 'WHERE',
    summary: 'embedded, or etcd://HOST:PORT[,HOST:PORT…][/PREFIX]; etcds:// for TLS',
    doc: 'Where names are stored, and where the coordinator of a rolling delivery is elected. embedded needs nothing but the agents. With etcd (3.4 or newer) each of these decisions is atomic, and fails while etcd is down; the agent starts and plain deliveries work without it. The port is 2379 if none is given. The prefix is /polycast/CLUSTER by default, so clusters of different names stay apart. Give all agents of a cluster the same value. docs/reference/behaviour.md#names-in-etcd has details.',
  },
  catalogCaFile: {
    key: 'catalog-ca-file',
    kind: 'path',
    default: '',
    emptyIsNone: true,
    placeholder: 'FILE',
    summary: "certificate of etcd's authority",
    doc: "The authorities, as certificates in PEM, that are trusted for etcds:// endpoints. Without it, Node's own authorities and NODE_EXTRA_CA_CERTS are trusted. The file is read again when it changes.",
  },
  catalogCertFile: {
    key: 'catalog-cert-file',
    kind: 'path',
    default: '',
    emptyIsNone: true,
    placeholder: 'FILE',
    summary: 'client certificate for etcd',
    doc: "The certificate in PEM that this agent shows to an etcd that runs with --client-cert-auth. Where etcd's authentication is on as well, the certificate must have no common name (CN), and catalog-user-file names the user. A file that changes is read again.",
  },
  catalogKeyFile: {
    key: 'catalog-key-file',
    kind: 'path',
    default: '',
    emptyIsNone: true,
    placeholder: 'FILE',
    summary: 'key of that certificate',
    doc: 'The private key of catalog-cert-file, in PEM and without a passphrase.',
  },
  catalogUserFile: {
    key: 'catalog-user-file',
    kind: 'path',
    default: '',
    emptyIsNone: true,
    placeholder: 'FILE',
    summary: 'file with USER:PASSWORD for etcd',
    doc: 'A file with one line, USER:PASSWORD. The user needs to read and write below the prefix. The file is read at each login, so a new password needs no restart. Without etcds:// the password crosses the network in the clear.',
  },
} as const
