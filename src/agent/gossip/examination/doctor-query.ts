/**
 * The query by which nodes ask each other about the network. Without a payload it asks what a node has heard, which gossip's worker answers;
 * with one it asks about deliveries (`agent/doctor`). Nodes before that question give the first answer to both.
 */
export const DOCTOR_QUERY = '_polycast_doctor'
