---------------------------- MODULE Transcript ----------------------------
(* Whether what real replicas did are steps of `Replication`.              *)
(*                                                                         *)
(* `Seen` is written by `tla/traces.py`: what a member held after each of  *)
(* its inputs, one member after the other. Between two of these the member *)
(* has made as many steps of the model as it takes.                        *)
EXTENDS Replication, Seen, TLC

VARIABLE at \* so much of `Seen` is explained

Batches(views) == [op \in 1..Len(views) |-> <<views[op], 0>>]

(* A step that leads past what was seen next explains nothing.             *)
IsOnTheWay(m, seen) ==
    /\ view'[m] <= seen.view /\ log'[m].view <= seen.logView
    /\ ~IsHurt(log'[m])
    /\ log'[m].view = seen.logView => IsPrefix(log'[m].batches, Batches(seen.batches))

Explain(m, seen) ==
    \/ Order(m) \/ Take(m) \/ Write(m) \/ Enter(m) \/ Install(m)
    \/ seen.hasBegun /\ (Choose(m) \/ Follow(m))
    \/ seen.hasCrashed /\ Crash(m)

Accept(m, seen) ==
    /\ view[m] = seen.view /\ log[m].view = seen.logView
    /\ log[m].batches = Batches(seen.batches) /\ log[m].written = seen.written
    /\ seen.hasBegun => bracket[m] # None \/ log[m].view = view[m]
    /\ at' = at + 1 /\ PrintT(<<"explained", at'>>)
    /\ UNCHANGED vars

TranscriptInit == StartIn(3) /\ at = 0
TranscriptNext == at < Len(Seen) /\
    LET seen == Seen[at + 1]
    IN \/ Accept(seen.member, seen)
       \/ Explain(seen.member, seen) /\ IsOnTheWay(seen.member, seen) /\ UNCHANGED at
TranscriptSpec == TranscriptInit /\ [][TranscriptNext]_<<vars, at>>
===========================================================================
