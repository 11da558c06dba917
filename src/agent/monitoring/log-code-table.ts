/**
 * The table of all warnings and errors that an agent logs. Each such line has one of these codes in its field `logCode`.
 * `polycast explain` and docs/reference/log-codes.md take their texts from here.
 *
 * An agent imports only the types of this table (coded-log.ts), so it never loads the texts.
 */

/** One row of the table. */
export interface LogCodeRow {
  readonly level: 'warn' | 'error' | 'fatal'
  /** Says what has happened, and what follows from it. */
  readonly meaning: string
  /** Tells the operator what to do. */
  readonly advice: string
  /** The page of the manual that says more. */
  readonly page?: string
}

/** Every log code. Codes are stable: alerts match on them. No code is also the code of an error, so one name has one entry. */
export const LOG_CODES = {
  // The process: start, configuration, log and end.
  'agent-failed': {
    level: 'fatal',
    meaning: 'The agent is exiting because a component that it needs has failed.',
    advice: 'The field err has the error, its code and what to do. Fix that cause, then start the agent again.',
    page: 'docs/reference/behaviour.md#signals-and-exit-codes-of-the-agent',
  },
  'polycast-fault': {
    level: 'error',
    meaning: 'An operation failed because of a bug in Polycast. The agent keeps running.',
    advice: 'Try the operation again. Please report the line, with the lines around it and the version.',
  },
  'reload-failed': {
    level: 'error',
    meaning:
      'The agent was told to reload its configuration, and found it invalid. It keeps running with the old one, but its next start will fail.',
    advice: 'Fix the error in the field reason. Check with polycast agent --print-config, then reload again.',
    page: 'docs/operating/cluster.md#configure-an-agent',
  },
  'restart-interrupts': {
    level: 'warn',
    meaning: 'The agent restarts although deliveries are still switching, because it has waited for four times hook-timeout and a minute.',
    advice: 'They resume after the restart, and their hooks run again. Look for a hook or a disk that hangs.',
    page: 'docs/operating/branches.md#upgrade-the-agents',
  },
  'restart-needed': {
    level: 'warn',
    meaning: 'A reload has found changed options that a running agent cannot apply. The field options lists them.',
    advice: 'Apply them with: polycast restart',
    page: 'docs/operating/cluster.md#configure-an-agent',
  },
  'name-is-localhost': {
    level: 'warn',
    meaning: 'The node has taken the host name localhost as its name. A second node with this name cannot join.',
    advice: 'Give the machine a host name, or set the option name.',
    page: 'docs/reference/behaviour.md#the-name-of-a-member',
  },
  'log-lines-lost': {
    level: 'warn',
    meaning: 'Some lines of the log were dropped, because its disk was full or its reader did not read. The field lines has their number.',
    advice: 'Free space on the disk of the log, or check the program that reads it.',
    page: 'docs/operating/troubleshooting.md#logs',
  },
  'log-not-reopened': {
    level: 'warn',
    meaning: 'The file of the log was rotated, and the agent cannot open the new one. It keeps writing to the old file.',
    advice: "Let the agent's user write the new file, then send SIGHUP again.",
    page: 'docs/reference/behaviour.md#rotating-a-log-file',
  },
  'service-manager-unreachable': {
    level: 'warn',
    meaning: 'The agent cannot tell systemd that it is ready and alive. A unit of Type=notify then times out, and systemd ends the agent.',
    advice: 'Fix the cause in the field reason, or use Type=exec without WatchdogSec.',
    page: 'docs/reference/behaviour.md#writing-your-own-systemd-unit',
  },
  'drain-timed-out': {
    level: 'warn',
    meaning: 'The agent is stopping while transfers are running. They resume at its next start.',
    advice: 'Raise the option drain-timeout if transfers should end first.',
    page: 'docs/operating/install.md#upgrade-a-machine',
  },
  'shutdown-timed-out': {
    level: 'warn',
    meaning: 'A part of the agent did not stop in time, and the agent exited without waiting. The other members may report it as dead.',
    advice: 'Check the disk and the load of the machine. Raise the option shutdown-timeout if this repeats.',
  },
  'shutdown-failed': {
    level: 'error',
    meaning: 'A part of the agent failed while it stopped. The other parts still stop.',
    advice: 'Read the field err. If it does not name a fault of the disk, please report the line.',
  },
  'directory-owner-not-written': {
    level: 'warn',
    meaning: "The agent cannot write its name into the data directory. A clone of this machine would treat this node's orders as its own.",
    advice: 'Check that the disk of the data directory has free space and is writable. Restart the agent before you clone the machine.',
    page: 'docs/operating/cluster.md#stop-or-remove-a-machine',
  },
  'machine-retired': {
    level: 'warn',
    meaning: 'The machine was retired by polycast leave. Its agent runs, but is no member and gets no deliveries.',
    advice: 'To bring it back, run polycast up, or polycast join ADDRESS in a cluster that is not secured. Otherwise disable its service.',
    page: 'docs/operating/cluster.md#stop-or-remove-a-machine',
  },
  'retirement-not-written': {
    level: 'warn',
    meaning: 'The mark of a retired machine cannot be written or removed. The next start may rejoin, or stay away, against your wish.',
    advice: 'Check that the disk of the data directory has free space and is writable. Check the next start with polycast status.',
    page: 'docs/operating/cluster.md#stop-or-remove-a-machine',
  },
  'tags-unreadable': {
    level: 'warn',
    meaning: 'The file that saves changes made with polycast tags is damaged or missing. The agent restores it from its copy.',
    advice: 'If you did not edit or remove the file, look for errors of that disk with dmesg.',
    page: 'docs/operating/cluster.md#configure-an-agent',
  },
  'tags-not-written': {
    level: 'warn',
    meaning: 'The file that saves changes made with polycast tags cannot be written. The tags may differ after a restart.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/operating/cluster.md#configure-an-agent',
  },

  // Keys and certificates.
  'still-secured': {
    level: 'warn',
    meaning: 'The agent has an option of unsecured clusters, but its data directory belongs to a secured one, and that decides.',
    advice:
      'Remove the option. Members with and without gossip-key-file do not meet, so remove that on all at once. To leave the secured cluster instead, stop the agent and move the folder in the field path away.',
  },
  'directory-of-another-user': {
    level: 'warn',
    meaning: "The agent runs as root in another user's data directory. That user's agent cannot use the files that it writes.",
    advice: 'Stop the agent, give the directory back with chown -R, and start the agent as that user or as the service.',
  },
  'key-file-open': {
    level: 'warn',
    meaning: 'Every user of the machine can read a file that holds a secret.',
    advice: 'Run chmod 600 on the file in the field path. Replace the secret if others may have read it.',
  },
  'core-files-allowed': {
    level: 'warn',
    meaning: 'The agent cannot keep its memory out of core files. After a crash such a file would hold its keys.',
    advice: 'Start the agent with ulimit -c 0, or with LimitCORE=0 in its unit.',
  },
  'gossip-still-open': {
    level: 'warn',
    meaning: 'The cluster is secured, but this node still accepts gossip without encryption.',
    advice: 'Remove the option gossip-encryption once all members send encrypted gossip.',
    page: 'docs/operating/security.md#gossip-keys',
  },
  'gossip-keys-not-written': {
    level: 'warn',
    meaning: 'The gossip keys have changed, and the key file cannot be written. After a restart this node would lack the new key.',
    advice: 'Before the next restart, copy the key file of another member to the path in the line.',
    page: 'docs/operating/security.md#gossip-keys',
  },
  'seed-option-ignored': {
    level: 'warn',
    meaning: "The option seed or a tag contradicts this node's certificate. In a secured cluster the certificate decides.",
    advice: 'Take the option or the tag out of the configuration. To change the seeds, use polycast seed add or polycast seed remove.',
    page: 'docs/reference/behaviour.md#changing-the-seeds',
  },
  'api-alias-refused': {
    level: 'warn',
    meaning: "Some hosts of the option api-aliases are not in this member's certificate. Callers that use them get an error.",
    advice: 'At the seeds, each name must resolve to the address of this member and to no seed. The member asks again every 15 minutes.',
    page: 'docs/reference/behaviour.md#the-certificate-of-the-api',
  },
  'renewal-failed': {
    level: 'warn',
    meaning: 'This node could not ask a seed for a new certificate or for changes of the cluster, such as revocations. It tries again.',
    advice: 'One line during the restart of a seed is harmless. If it repeats, follow the field advice, and check that a seed runs.',
    page: 'docs/operating/security.md#certificates-and-clocks',
  },
  'connections-refused': {
    level: 'warn',
    meaning: 'This node has refused connections to its swarm port. The line has their number, and the sender and reason of the last one.',
    advice: 'If the sender is a member, fix the cause in the field reason. Otherwise close the port to that sender.',
    page: 'docs/reference/behaviour.md#findings-about-a-machine-that-is-shut-out',
  },

  // Members and the network.
  'not-reached': {
    level: 'warn',
    meaning: 'This member reaches a seed, but no seed can dial it. So it gets no deliveries. The line has the reason.',
    advice: 'Open its ports, or run polycast up here, which makes it an outbound member.',
    page: 'docs/operating/branches.md',
  },
  'became-outbound': {
    level: 'warn',
    meaning: 'This machine is behind NAT, where no seed can dial it. So its agent has made it an outbound member.',
    advice: 'Nothing, if the machine is meant to be there. polycast up --no-outbound makes it an ordinary member again.',
    page: 'docs/operating/branches.md',
  },
  'standing-link-down': {
    level: 'warn',
    meaning: 'This outbound member has lost its link to a seed, or cannot make one. It keeps trying. The line has the reason.',
    advice: 'A single line is normal when a seed restarts or the line is dialled anew. If no link follows, run polycast doctor here.',
    page: 'docs/operating/branches.md#when-a-machine-is-missing',
  },
  'clone-refused': {
    level: 'warn',
    meaning: 'This seed has refused a link, because another agent with the same certificate seems to be live. The line has the addresses.',
    advice:
      'If it is a copy of a disk, run polycast up there with --token and another --name. If you do not know the address, revoke the name.',
    page: 'docs/operating/branches.md#when-a-machine-is-missing',
  },
  'member-clock-wrong': {
    level: 'warn',
    meaning:
      "A member's clock differs from this seed's by over five minutes. Its windows open at the wrong time, and it may refuse certificates.",
    advice: 'Set the clock of that machine: timedatectl set-ntp true. polycast members --all lists all such machines.',
    page: 'docs/operating/branches.md#when-a-machine-is-missing',
  },
  'upgrade-rolled-back': {
    level: 'warn',
    meaning: 'A new program has failed its trial on this machine, and the old one runs again.',
    advice: "The new agent's own lines stand just before this one. Fix the cause, and run polycast upgrade again.",
    page: 'docs/operating/branches.md#upgrade-the-agents',
  },
  'member-dead': {
    level: 'warn',
    meaning: 'A member was declared dead: it has stopped answering without leaving. Every node logs this line.',
    advice: 'Run polycast members show NAME for the evidence. Start the agent again, or remove the machine with polycast forget NAME.',
    page: 'docs/operating/troubleshooting.md#a-member-is-dead',
  },
  'join-unanswered': {
    level: 'warn',
    meaning: 'This node could not join through any address in the option join. The agent keeps trying.',
    advice: 'Check that an agent runs at those addresses, that port 7946 is open, and that both have the same gossip key and label.',
    page: 'docs/operating/network.md#ports',
  },
  'name-claimed-twice': {
    level: 'warn',
    meaning: 'Two agents use the same name. The line has both addresses.',
    advice: 'Give one of them another name. Clones of one machine image are the usual cause.',
    page: 'docs/reference/behaviour.md#the-name-of-a-member',
  },
  'name-kept': {
    level: 'warn',
    meaning: 'The cluster knows the name of this node at another address, where no agent answers. This node keeps the name.',
    advice: 'Do nothing if this machine has changed its address. If another machine has the same name, rename it before it comes back.',
    page: 'docs/reference/behaviour.md#the-name-of-a-member',
  },
  'udp-blocked': {
    level: 'warn',
    meaning: 'A member answers probes over TCP, but not over UDP. It stays alive, and gossip with it is slower.',
    advice: 'Open UDP port 7946 in both directions. polycast doctor NAME tries the ports.',
    page: 'docs/operating/network.md#ports',
  },
  'process-held-up': {
    level: 'warn',
    meaning: 'The agent process was paused for the time in the field forMs. If that lasts, the others declare it dead.',
    advice: 'Look for a lack of CPU, a CPU limit of its container, swapping, or a paused virtual machine.',
  },
  'address-missing': {
    level: 'warn',
    meaning: 'The machine has no address that other machines could reach. The agent joins as soon as there is one.',
    advice: 'This is harmless during a boot. If it lasts, bring the network up, or set the option advertise.',
    page: 'docs/reference/behaviour.md#the-address-of-a-member',
  },
  'address-family-differs': {
    level: 'warn',
    meaning:
      'The option advertise is an IPv6 address, and bind is an IPv4 one. No member reaches this node, unless something forwards to it.',
    advice: 'Set bind to ::, which is every address of both families.',
    page: 'docs/reference/behaviour.md#the-address-of-a-member',
  },
  'address-gone': {
    level: 'warn',
    meaning: 'The machine has lost the address in the option bind, so no member reaches this node.',
    advice: 'Restore the address, or restart the agent with bind set to 0.0.0.0.',
    page: 'docs/reference/behaviour.md#the-address-of-a-member',
  },
  'members-not-written': {
    level: 'warn',
    meaning: 'The list of members cannot be written. After a restart this node may not find its cluster by itself.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/reference/behaviour.md#joining-and-rejoining',
  },
  'start-count-not-written': {
    level: 'warn',
    meaning: "The node's restart counter cannot be written. If the clock goes back, others may ignore this node's next state.",
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/reference/data-directory.md',
  },
  'discovery-failed': {
    level: 'warn',
    meaning: 'The agent cannot look for other agents on one interface. It tries again. The option join works without discovery.',
    advice: 'Fix the cause in the field reason, or turn the option discovery off.',
    page: 'docs/operating/network.md#turning-multicast-off',
  },
  'discovery-name-taken': {
    level: 'warn',
    meaning: 'Another host announces the same name by mDNS, so this node is announced under another one. Its member name is unchanged.',
    advice: 'Check whether two machines have the same name by mistake.',
    page: 'docs/reference/behaviour.md#the-name-of-a-member',
  },

  // Events and their handlers.
  'event-unreadable': {
    level: 'warn',
    meaning: 'An event announces a large payload in a form that this node cannot read. The event is dropped.',
    advice: 'Compare the versions in polycast members --detailed, and upgrade the older agents.',
  },
  'event-lost': {
    level: 'warn',
    meaning: 'This node could not fetch the payload of an event, so its handlers did not run.',
    advice: 'Fix the cause in the field reason, and send the event again. The option event-payload-limit may be too low here.',
    page: 'docs/reference/configuration.md#event-payload-limit',
  },
  'retirement-not-recorded': {
    level: 'warn',
    meaning: 'This machine has left its secured cluster while no seed answered, so deliveries still expect it.',
    advice: 'Run polycast forget with its name at a seed.',
    page: 'docs/operating/cluster.md#stop-or-remove-a-machine',
  },
  'event-signer-refused': {
    level: 'warn',
    meaning: 'An event or a query has run no handler here, because neither a seed nor an admin token has signed it just now.',
    advice:
      'Send it at a seed of 0.7.0 or later, or with an admin token. With events-from: members, every member can run the handlers here.',
    page: 'docs/messages.md#who-may-send',
  },
  'handler-failed': {
    level: 'warn',
    meaning: 'An event handler has failed or was killed. The fields reason and output have the details.',
    advice: 'Fix the command. Raise the option handler-timeout if it needs more time.',
    page: 'docs/messages.md#handlers',
  },
  'handler-answer-too-long': {
    level: 'warn',
    meaning: 'A handler has printed too much for the answer to a query, so no answer was sent.',
    advice: 'Make the command print less.',
    page: 'docs/messages.md#queries',
  },
  'handler-answer-not-sent': {
    level: 'warn',
    meaning: 'A handler has answered a query, and the answer could not be sent.',
    advice: 'Read the field reason. Shorten the answer, or give the query more time.',
    page: 'docs/messages.md#queries',
  },
  'handler-replaced': {
    level: 'warn',
    meaning: 'A reload has changed or removed a handler for which events were waiting. They are not passed to another command.',
    advice: 'Send those events again. To keep them next time, edit the script, and leave its line in the configuration as it is.',
    page: 'docs/messages.md#handlers',
  },
  'handler-too-slow': {
    level: 'warn',
    meaning: 'Events arrive faster than a handler can process them, so one call was skipped.',
    advice: 'Make the command faster, or bind it to fewer events.',
    page: 'docs/messages.md#handlers',
  },
  'serf-client-slow': {
    level: 'warn',
    meaning: "A client of Serf's RPC did not read its answers, and was disconnected.",
    advice: 'Look for a stopped serf monitor, or another client that hangs.',
  },

  // The store and the written files.
  'store-damaged': {
    level: 'warn',
    meaning: 'Chunks of a stored content no longer match their hash. They are never passed on, and are fetched again when they are needed.',
    advice: 'Run polycast content verify, and check the disk and the memory of the machine.',
  },
  'store-content-discarded': {
    level: 'warn',
    meaning: 'The store has dropped a content whose files it could not use. The content is fetched again when it is needed.',
    advice: 'Do nothing after a power cut. Otherwise check the disk, and that no other program cleans the data directory.',
    page: 'docs/reference/data-directory.md',
  },
  'state-damaged': {
    level: 'warn',
    meaning: 'A file of the data directory was damaged. The agent has kept its sound part, and has dropped the work that may be outdated.',
    advice:
      'Check the disk. Repeat the orders that were cancelled, and see docs/reference/behaviour.md for what else each file may have lost.',
  },
  'store-journal-cut': {
    level: 'warn',
    meaning: 'The journal of the store ended in a damaged record, and was truncated there.',
    advice: 'Do nothing after a power cut or a full disk. Otherwise check the disk.',
  },
  'store-lock-lost': {
    level: 'warn',
    meaning: 'This agent has lost the lock of its data directory. It stops writing, and exits.',
    advice: 'Give each agent its own data directory, and do not remove it while the agent runs.',
    page: 'docs/reference/data-directory.md',
  },
  'transfers-cannot-start': {
    level: 'warn',
    meaning: 'The thread for transfers cannot start, so the node neither sends nor receives. The fields code and error give the cause.',
    advice: 'Follow the field advice. The agent tries again every five seconds, and is not ready until it succeeds.',
    page: 'docs/reference/behaviour.md#when-transfers-cannot-start',
  },
  'thread-slow': {
    level: 'warn',
    meaning: 'A transfer thread has not answered for 15 s. It gets little of the CPU or has a slow disk, so it is not restarted yet.',
    advice: 'Check the load of the machine, its swapping and the CPU limit of the agent.',
    page: 'docs/reference/behaviour.md#when-a-transfer-thread-hangs',
  },
  'thread-blocked': {
    level: 'error',
    meaning: 'A transfer thread is blocked in a system call, and cannot be ended. The agent is not ready until the call returns.',
    advice: 'Check dmesg, and the disks and file servers of the data directory, the sources and the destinations.',
    page: 'docs/reference/behaviour.md#when-a-transfer-thread-hangs',
  },
  'thread-restarted': {
    level: 'error',
    meaning: 'A transfer thread has stopped answering, and is replaced. The field stack says where it was, if it was in a loop.',
    advice: 'After thread-blocked, check the disks. Otherwise it is a fault of Polycast: report it with the output of polycast support.',
    page: 'docs/reference/behaviour.md#when-a-transfer-thread-hangs',
  },
  'no-file-descriptors': {
    level: 'warn',
    meaning: 'The agent has no free file descriptor, so it accepts no connections. It resumes when some are free again.',
    advice: 'Raise the limit of open files of the agent (ulimit -n, or LimitNOFILE in its systemd unit).',
    page: 'docs/reference/behaviour.md#when-transfers-cannot-start',
  },
  'store-work-failed': {
    level: 'warn',
    meaning: 'Background work of the store has failed, and has changed nothing. The field doing names the work.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'directory-replaced': {
    level: 'warn',
    meaning: 'A delivery replaces a whole directory, as it was ordered to. The field removes counts the files that are removed with it.',
    advice: 'Do nothing if that was intended. Otherwise send without --replace.',
    page: 'docs/operating/deliveries.md#atomic-replacement-of-existing-files',
  },
  'changed-files-kept': {
    level: 'warn',
    meaning: 'The new version of a directory lacks some files that were delivered earlier. They were changed here, so they were kept.',
    advice: 'Remove the files by hand, or send with --delete.',
    page: 'docs/operating/deliveries.md#atomic-replacement-of-existing-files',
  },
  'own-files-rescued': {
    level: 'warn',
    meaning: 'A delivery replaces or removes files that were made or edited here. The field folder names the place where they are kept.',
    advice: 'Take what you need from that folder, and remove it. Polycast never does.',
    page: 'docs/operating/deliveries.md#rescued-files',
  },
  'written-files-not-recorded': {
    level: 'warn',
    meaning: 'The list of delivered files cannot be written. Once the agent has rested or restarted, later deliveries do not remove them.',
    advice: 'Check that the disk of the data directory has free space and is writable. Then send again.',
    page: 'docs/reference/data-directory.md',
  },

  // Transfers between nodes.
  'lanes-failed': {
    level: 'warn',
    meaning:
      'The extra connections to or from a peer, for a large content or a lossy path, could not be made, or broke. For a minute one connection is used.',
    advice: "If it repeats, check that a firewall lets both machines open several connections to each other's swarm port.",
    page: 'docs/reference/behaviour.md#lanes-on-fast-networks',
  },
  'peer-dropped': {
    level: 'warn',
    meaning: 'This node has stopped downloading a content from a peer that sent wrong data or none. Other peers take over.',
    advice: 'If many lines name the same peer, check that machine with polycast doctor NAME.',
    page: 'docs/operating/troubleshooting.md#a-machine-cannot-be-reached',
  },
  'peer-sent-wrong-bytes': {
    level: 'warn',
    meaning: 'A receiver reports that a peer has sent chunks with a wrong hash. They were not written, and the peer no longer relays.',
    advice: 'Run polycast content verify on the machine in the field peer, and check its memory and its disk.',
  },
  'giver-lost': {
    level: 'warn',
    meaning: 'The provider of a content is gone, or has lost the content. This node asks again.',
    advice: 'The transfer needs no action. polycast members show NAME shows the status of the member.',
    page: 'docs/operating/cluster.md#failover',
  },
  'multicast-blocked': {
    level: 'warn',
    meaning: 'Multicast does not arrive on one interface. Deliveries use TCP instead.',
    advice: 'Run polycast doctor. Turn the option multicast off if the network carries none.',
    page: 'docs/reference/behaviour.md#the-doctors-findings-on-multicast',
  },
  'multicast-too-many-interfaces': {
    level: 'warn',
    meaning: 'Multicast is used on the best 16 interfaces, with IPv4 and IPv6 counted apart. Bridges of containers are left out first.',
    advice: 'Do nothing if no member is on the others. polycast doctor names them.',
    page: 'docs/reference/behaviour.md#the-order-of-interfaces',
  },
  'multicast-interface-unusable': {
    level: 'warn',
    meaning: 'The sockets for multicast cannot be opened on one interface. The agent tries again, and deliveries use TCP meanwhile.',
    advice: 'Run polycast explain with the value of the field code.',
    page: 'docs/reference/behaviour.md#the-doctors-findings-on-multicast',
  },
  'multicast-unanswered': {
    level: 'warn',
    meaning: 'This node hears a multicast session, but the sender does not answer its requests to join. The content comes by TCP instead.',
    advice: "Run polycast doctor at the sender. Probably that machine's firewall drops the feedback.",
    page: 'docs/operating/network.md#making-multicast-work',
  },
  'multicast-unheard': {
    level: 'warn',
    meaning: 'No receiver has heard a multicast session of this node, although its beacons arrive. The content goes by TCP instead.',
    advice: 'Let the groups 232.0.0.0/8 and ff35::/96 through the switches and firewalls. They may need IGMPv3 or MLDv2 for that.',
    page: 'docs/operating/network.md#making-multicast-work',
  },
  'multicast-invitation-refused': {
    level: 'warn',
    meaning:
      'This node did not join a multicast session, because its key or its group is not acceptable. The content is transferred over TCP instead.',
    advice: 'Do nothing during a change of keys. Otherwise compare the keys with polycast keys list.',
  },
  'multicast-receiving-failed': {
    level: 'warn',
    meaning: 'This node cannot receive a multicast session. The content is transferred over TCP instead.',
    advice: 'Run polycast explain with the value of the field code.',
    page: 'docs/operating/network.md#multicast',
  },
  'multicast-sending-failed': {
    level: 'warn',
    meaning: 'This node cannot continue a multicast session. The receivers get the rest by TCP.',
    advice: 'Run polycast explain with the value of the field code.',
    page: 'docs/operating/network.md#multicast',
  },
  'multicast-content-unreadable': {
    level: 'warn',
    meaning: 'This node has ended a multicast session, because it cannot read the content.',
    advice: 'Check that the sent file has not changed, and run polycast content verify.',
  },

  // Sources.
  'publishing-failed': {
    level: 'warn',
    meaning: 'This node could not read a path or a URL completely.',
    advice: 'Fix the cause in the field error, and run the command again.',
    page: 'docs/operating/troubleshooting.md#a-delivery-has-failed',
  },
  'source-read-failed': {
    level: 'warn',
    meaning: 'This node fetched a URL for the cluster, and did not get all of it.',
    advice: 'Check that the source is reachable from this machine. For details, run polycast explain with the value of the field code.',
    page: 'docs/operating/sources.md',
  },
  'source-end-unknown': {
    level: 'warn',
    meaning: 'A server has sent a body without a length. A broken connection would look like its end, so the content may be too short.',
    advice: 'Check the content with polycast get --digest, or make the server send Content-Length.',
  },
  'source-stale': {
    level: 'warn',
    meaning: 'A source does not answer, so its last known content was used. That content may be out of date.',
    advice: 'Bring the source back. Without --stale-if-error such orders fail.',
    page: 'docs/operating/sources.md#when-the-source-is-down',
  },
  'source-owner-silent': {
    level: 'warn',
    meaning: 'The member that fetches this URL for the cluster does not answer. The next one takes over.',
    advice: 'If it repeats, check that member with polycast doctor NAME.',
    page: 'docs/reference/behaviour.md#when-the-owner-of-a-url-is-lost',
  },
  'source-not-remembered': {
    level: 'warn',
    meaning: 'The node could not record which content a source served. The next order may read the whole source again.',
    advice: 'Check that the disk of the data directory has free space and is writable. Check that the seeds are alive.',
    page: 'docs/operating/sources.md#new-versions',
  },

  // Deliveries and gets.
  'delivery-failed-here': {
    level: 'warn',
    meaning: 'A delivery has failed on this node. The ordering node gets a receipt with the reason.',
    advice: 'Fix the cause in the field reason, and send again. Finished members download nothing.',
    page: 'docs/operating/troubleshooting.md#a-delivery-has-failed',
  },
  'old-files-left': {
    level: 'warn',
    meaning: 'A delivery has moved old files out of the way, into a directory named .polycast-…, and could not remove them.',
    advice: 'The field left lists the paths: remove them by hand. They belong to another user, or are protected or mounted.',
    page: 'docs/reference/behaviour.md#refused-deliveries',
  },
  'delivery-refused-here': {
    level: 'warn',
    meaning: 'This node has refused a delivery before it fetched anything, for example because it cannot write the destination.',
    advice: 'Run polycast explain with the value of the field code. Then send again.',
    page: 'docs/reference/behaviour.md#refused-deliveries',
  },
  'delivery-source-failed': {
    level: 'warn',
    meaning: 'A delivery has ended, because its source could not be read.',
    advice: 'Run polycast explain with the value of the field code. Then send again.',
    page: 'docs/operating/sources.md',
  },
  'delivery-content-lost': {
    level: 'warn',
    meaning: 'This node has resumed an interrupted delivery, but no longer has its content. Members that lack the content may fail.',
    advice: 'See polycast deliveries show ID, and send again if members have failed.',
    page: 'docs/reference/behaviour.md#disk-space-and-crashes-during-a-delivery',
  },
  'delivery-stalled': {
    level: 'warn',
    meaning: 'A member gets no more bytes of a delivery, and no other node can provide the content.',
    advice: 'Bring back the machine or the source that had the content, or send again.',
    page: 'docs/operating/cluster.md#failover',
  },
  'delivery-rate-not-held': {
    level: 'warn',
    meaning: 'The node that reads the source did not accept the --rate of a delivery, and may send faster.',
    advice: 'Check the node in the field tracker with polycast doctor NAME.',
    page: 'docs/operating/troubleshooting.md',
  },
  'delivery-not-resumed': {
    level: 'warn',
    meaning: 'This node was down for longer than the cluster remembers deliveries. It has ended an order that may have been cancelled.',
    advice: 'Send again if the delivery is still wanted.',
    page: 'docs/reference/behaviour.md#rare-cases-of-failover',
  },
  'delivery-without-driver': {
    level: 'warn',
    meaning: 'The coordinator of a delivery is lost, and automatic failover to this node is not possible.',
    advice: 'polycast deliveries show ID says why. Bring the missing nodes back, or resume or cancel the delivery.',
    page: 'docs/operating/cluster.md#rolling-deliveries-in-a-partition',
  },
  'rollout-waits': {
    level: 'warn',
    meaning: 'A rolling delivery cannot start its next batch, because its coordinator cannot get the step confirmed.',
    advice: 'polycast deliveries show ID says why. Bring the missing seeds or etcd back.',
    page: 'docs/operating/cluster.md#rolling-deliveries-in-a-partition',
  },
  'order-not-copied': {
    level: 'error',
    meaning: 'The order of a delivery could not be copied to the seeds. The delivery runs, but it cannot fail over.',
    advice: 'Keep this node running until the delivery ends. Fix the cause in the field reason.',
    page: 'docs/operating/cluster.md#failover',
  },
  'ledger-not-written': {
    level: 'error',
    meaning: 'The node cannot write its record of deliveries and gets. They continue, but a restart could repeat or forget one.',
    advice:
      'Make room on the disk of the data directory, or make it writable, before you restart the agent. It then writes what is missing.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'get-failed': {
    level: 'warn',
    meaning: 'A get has failed or was cancelled. Its caller received the same error.',
    advice: 'Run polycast explain with the value of the field code.',
  },

  // Releases.
  'release-switched-back': {
    level: 'warn',
    meaning: 'The hook of a new release has failed, so this node has switched back.',
    advice: "polycast deliveries show ID has the hook's output. Fix the release or the hook, and send again.",
    page: 'docs/operating/releases.md#when-it-pauses',
  },
  'release-history-not-written': {
    level: 'warn',
    meaning:
      'The link named current was switched, but the history of releases could not be written. The hook may run once more after a restart.',
    advice: 'Check that the disk of the destination has free space and is writable.',
    page: 'docs/operating/releases.md',
  },
  'release-not-archived': {
    level: 'warn',
    meaning: 'This seed could not add a release to the history of its destination. Another seed may have done so.',
    advice: 'Fix the cause in the field reason, such as a full disk. The agent tries again at its next start.',
    page: 'docs/operating/releases.md#which-release-runs-where',
  },
  'staged-release-left': {
    level: 'warn',
    meaning: 'An unused staged release could not be removed. The running release is not affected.',
    advice: 'Check that the disk of the destination has free space and is writable.',
    page: 'docs/operating/releases.md',
  },
  'old-release-left': {
    level: 'warn',
    meaning: 'An old release could not be removed, and still takes space. The next release tries again.',
    advice: 'Fix the cause in the field reason, such as a mount or a file of another user in the folder.',
    page: 'docs/operating/releases.md',
  },
  'release-files-rescued': {
    level: 'warn',
    meaning:
      'An old release had files of the application at a shared path, which shared lacks or has with other bytes. They are moved aside.',
    advice: 'Compare the directory in the field path with shared, take what you need, and remove it.',
    page: 'docs/operating/releases.md',
  },

  // Container images.
  'mirror-address-unusable': {
    level: 'warn',
    meaning: 'The agent cannot listen at an address of its mirror. Engines that ask there get no images from it.',
    advice: 'Free the address, or set the option mirror to another one or to off. Then restart the agent.',
    page: 'docs/operating/images.md#the-mirrors-port',
  },
  'mirror-not-started': {
    level: 'error',
    meaning: 'The mirror could not start, and answers container engines with status 500.',
    advice: 'Fix the cause in the field reason, and restart the agent.',
    page: 'docs/operating/images.md#when-the-mirror-is-not-used',
  },
  'mirror-request-failed': {
    level: 'warn',
    meaning: 'The mirror could not answer a request of a container engine. The engine may ask the registry itself.',
    advice: 'Check that the registry answers. For details, run polycast explain with the value of the field code.',
    page: 'docs/operating/images.md#when-the-mirror-is-not-used',
  },
  'tag-stale': {
    level: 'warn',
    meaning: 'A registry does not answer, so a tag was resolved from the cache. The image may be out of date.',
    advice: 'Bring the registry back. The option stale-tags limits the age of such answers.',
    page: 'docs/operating/images.md#when-the-registry-is-down',
  },
  'blob-read-failed': {
    level: 'warn',
    meaning: 'This node read a layer from its registry for the cluster, and the download was incomplete or had the wrong digest.',
    advice: 'Check that the registry is reachable from this machine. For details, run polycast explain with the value of the field code.',
    page: 'docs/operating/images.md#when-the-mirror-is-not-used',
  },
  'blob-passed-through': {
    level: 'warn',
    meaning: 'A layer could not be stored, so it is proxied directly from the registry to the engine. The registry gets more load.',
    advice: 'Fix the cause in the field reason. A full disk and a small quota are the usual ones.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'cache-request-failed': {
    level: 'warn',
    meaning: 'A client of the cache got an error, or a body that ends early. The same cause is logged once a minute.',
    advice: 'The field reason names the cause. Check that this machine reaches the upstream.',
    page: 'docs/operating/models-and-packages.md#troubleshooting',
  },
  'cache-passed-through': {
    level: 'warn',
    meaning: 'The cluster could not fetch a large file, so it goes directly from the upstream to the client. The upstream gets more load.',
    advice: 'Fix the cause in the field reason. A full disk and a small quota are the usual ones.',
    page: 'docs/operating/models-and-packages.md#troubleshooting',
  },
  'cache-stale': {
    level: 'warn',
    meaning: 'An upstream of the cache is silent, busy or broken, so a client got its last answer. The same cause is logged once a minute.',
    advice: 'Bring the upstream back. The option stale-tags limits the age of such answers.',
    page: 'docs/operating/models-and-packages.md#when-an-upstream-is-down',
  },
  'cache-answer-not-kept': {
    level: 'warn',
    meaning: 'An index or a small file could not be written to the disk, so this node cannot give it while its upstream is down.',
    advice: 'Fix the cause in the field reason. A full disk is the usual one.',
    page: 'docs/operating/models-and-packages.md#when-an-upstream-is-down',
  },
  'blob-not-removed': {
    level: 'warn',
    meaning: 'A layer that failed its digest check could not be removed, and still takes space in the store.',
    advice: 'The log line names the content: remove it with polycast content rm.',
  },
  'blob-reader-lost': {
    level: 'error',
    meaning: 'This node has lost track of the node that reads a layer from its registry. The layer may be read twice.',
    advice: 'Pull again if a pull has failed. Please report the line.',
  },
  'image-records-not-written': {
    level: 'warn',
    meaning: 'The node cannot write its records of images and layers. After a restart it asks the registries again.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'preheat-failed': {
    level: 'warn',
    meaning: 'An image could not be preloaded on this node. A later pull fetches it as usual.',
    advice: 'Run polycast explain with the value of the field code.',
    page: 'docs/operating/images.md#preloading-an-image',
  },
  'preheat-refused': {
    level: 'warn',
    meaning: 'A request to the address in preheat-bind was refused.',
    advice: "Compare the URL and the secret in the registry's settings with the options preheat-bind and preheat-key-file.",
    page: 'docs/operating/images.md#preloading-an-image',
  },
  'preheat-not-ordered': {
    level: 'warn',
    meaning: 'A registry has reported a pushed image, and this node could not start to preload it on the members.',
    advice: 'Read the field reason. Check that the option preheat-to matches members, and that this node may read the image.',
    page: 'docs/operating/images.md#preloading-an-image',
  },

  // Topics and streams.
  'chain-not-announced': {
    level: 'error',
    meaning: 'This node cannot announce a topic or a stream in its gossip state, so readers on other nodes do not learn of its changes.',
    advice: 'Read the field reason. If the state is full, remove topics with polycast topic rm, or keys with polycast state rm.',
  },
  'chain-not-written': {
    level: 'warn',
    meaning: 'The record of a topic or a stream, or a part of it, could not be written.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'subscriptions-not-written': {
    level: 'warn',
    meaning:
      'Positions of subscribers, or notes of ended topics, could not be written. The node tries again every 10 s. If it stops before that succeeds, subscribers may get messages again, or not be told of removed topics.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'values-dropped': {
    level: 'warn',
    meaning:
      'The retained values of a topic exceed their limits, so the least recently updated keys are dropped. With the field publisher: this node holds too many topics of forgotten publishers, and has dropped an old one.',
    advice:
      'Raise live-quota if it is below 128 MiB. Otherwise spread the keys over several topics, or give their messages a --ttl. Clear topics that are not needed.',
  },
  'values-not-held': {
    level: 'warn',
    meaning: "This node cannot store a copy of another node's retained values. The publisher turns to other members, if there are any.",
    advice:
      'The field reason has the cause. Make room on a full disk. For a quota, raise live-quota to twice the field valueBytes. If it is that high already, raise quota, or unpin contents.',
    page: 'docs/reference/behaviour.md#retained-values-and-their-copies',
  },
  'chain-not-cleaned': {
    level: 'warn',
    meaning: 'Old messages or an ended stream could not be removed, and still take space.',
    advice: 'Check that the disk of the data directory has free space and is writable.',
    page: 'docs/operating/cluster.md#disk-space',
  },
  'batch-not-broadcast': {
    level: 'warn',
    meaning: 'Some messages could not be broadcast. Subscribers ask for them instead, and get them later.',
    advice: 'If it repeats, fix the cause in the field reason.',
  },
  'chain-swarm-ended': {
    level: 'warn',
    meaning: 'The swarm of a topic or a stream has failed here. This node requests the data directly instead, which is slower.',
    advice: 'If it repeats, check the network path to the publisher with polycast doctor NAME.',
    page: 'docs/operating/troubleshooting.md#a-machine-cannot-be-reached',
  },
  'stream-source-refused': {
    level: 'warn',
    meaning: 'The source of a stream was refused or cut off. Encoders mostly report only a broken pipe.',
    advice: 'Read the fields reason and advice. A source sends to /v1/streams/NAME of the HTTP API, by PUT or POST.',
    page: 'docs/reference/behaviour.md#inputs-of-a-stream',
  },
  'stream-source-silent': {
    level: 'warn',
    meaning: 'The source of a stream is connected, and has sent no pictures and no sound for 10 s. Another source may take its name.',
    advice: 'Check the encoder and its input. For UDP, check the group, the interface (localaddr) and the firewall.',
    page: 'docs/messages.md#when-a-source-fails',
  },
  'recording-cut-off': {
    level: 'warn',
    meaning: 'A viewer with --from was cut off, because the next pieces of its stream are gone. It never skips them.',
    advice: 'Let the recorder read faster, or keep the stream longer: stream send --keep, and the option live-quota.',
    page: 'docs/messages.md#play-and-record',
  },
  'publisher-silent': {
    level: 'warn',
    meaning: 'The publisher of a topic or a stream is alive, but does not answer this node. Readers here wait.',
    advice: 'Check TCP port 7947 of the publisher with polycast doctor NAME.',
    page: 'docs/operating/troubleshooting.md#a-machine-cannot-be-reached',
  },
} as const
