----------------------------- MODULE OutputRule -----------------------------
(* An output leaves the process only after the log that it depends on is     *)
(* durable.                                                                  *)
(*                                                                           *)
(* The model has one node: a log in memory with a prefix on disk, outputs    *)
(* that wait at the gate, and an outside world that remembers every output.  *)
(* An output is an acknowledgement, a result, the start of a step, or a      *)
(* refusal. It depends on every batch that was appended before it was made.  *)
EXTENDS Naturals, Sequences

CONSTANTS LogMax,   \* the maximum length of the log
          LivesMax, \* the maximum number of successive processes
          Bug       \* the rule to remove, or "none"

VARIABLES log,      \* the log in memory: for each batch, the process that appended it
          disk,     \* the number of durable batches
          durable,  \* the number of batches that the process considers durable
          waiting,  \* outputs at the gate: their kind, and the log length they need
          world,    \* the log prefixes that released outputs depended on
          life,
          stopped

vars == <<log, disk, durable, waiting, world, life, stopped>>

Kinds == {"answer", "refusal"}
Prefix(n) == SubSeq(log, 1, n)

Init ==
    /\ log = <<>> /\ disk = 0 /\ durable = 0
    /\ waiting = {} /\ world = {} /\ life = 1 /\ stopped = FALSE

AppendBatch ==
    /\ ~stopped /\ Len(log) < LogMax
    /\ log' = Append(log, life)
    /\ UNCHANGED <<disk, durable, waiting, world, life, stopped>>

MakeOutput ==
    /\ ~stopped
    /\ \E kind \in Kinds : waiting' = waiting \cup {<<kind, Len(log)>>}
    /\ UNCHANGED <<log, disk, durable, world, life, stopped>>

WriteDone ==
    /\ ~stopped
    /\ \E n \in (durable + 1)..Len(log) : disk' = n /\ durable' = n
    /\ UNCHANGED <<log, waiting, world, life, stopped>>

(* A failed write leaves the disk in an unknown state, so the node stops     *)
(* instead of retrying (S-8).                                                *)
WriteFails ==
    /\ ~stopped /\ durable < Len(log)
    /\ IF Bug = "write_retried"
       THEN durable' = Len(log) /\ UNCHANGED <<waiting, stopped>>
       ELSE stopped' = TRUE /\ waiting' = {} /\ UNCHANGED durable
    /\ UNCHANGED <<log, disk, world, life>>

MayLeave(output) ==
    \/ output[2] <= durable
    \/ Bug = "no_gate"
    \/ Bug = "refusal_early" /\ output[1] = "refusal"
    \/ Bug = "one_too_early" /\ output[2] <= durable + 1

Release ==
    /\ ~stopped
    /\ \E output \in waiting :
        /\ MayLeave(output)
        /\ waiting' = waiting \ {output}
        /\ world' = world \cup {Prefix(output[2])}
    /\ UNCHANGED <<log, disk, durable, life, stopped>>

(* A batch that was not reported as durable may still have reached the disk. *)
Crash ==
    /\ life < LivesMax
    /\ \E n \in disk..Len(log) : log' = Prefix(n) /\ disk' = n /\ durable' = n
    /\ waiting' = {} /\ life' = life + 1 /\ stopped' = FALSE
    /\ UNCHANGED world

Next == AppendBatch \/ MakeOutput \/ WriteDone \/ WriteFails \/ Release \/ Crash
Spec == Init /\ [][Next]_vars

(* The log still contains everything that a released output depended on      *)
(* (J2).                                                                     *)
Told == \A known \in world : Len(known) <= Len(log) /\ Prefix(Len(known)) = known
=============================================================================
