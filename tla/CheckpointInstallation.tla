----------------------- MODULE CheckpointInstallation -----------------------
(* Members trim their logs below checkpoints, and a lagging member installs  *)
(* a checkpoint.                                                             *)
(*                                                                           *)
(* There is one view. Member 0 is its primary, and member 2 starts with the  *)
(* log of an older view. The model holds only durable state, so a crash      *)
(* changes nothing and the invariants must hold in every state. A fetched    *)
(* checkpoint has no effect until it is installed, in one step. Every batch  *)
(* counts as a mark, at which the stores make a checkpoint.                  *)
EXTENDS Naturals, Sequences, FiniteSets

CONSTANTS OpMax,    \* the maximum log length
          HolesMax, \* how many members may have a damaged batch at once
          Bug       \* the rule to remove, or "none"

Members == 0..2
IsQuorum(set) == Cardinality(set) >= 2

VARIABLES
    log,   \* each member's batches after `base`: "new", or "old" from the older view
    hole,  \* each member's damaged op, or 0
    store, \* each member's store: its recorded position, and that of its rows
    before, \* each member's previous checkpoint
    hand,  \* the checkpoint that each member has fetched but not installed, or 0
    acked  \* the last op that each member has acknowledged in this view

vars == <<log, hole, store, before, hand, acked>>

Max(set) == CHOOSE x \in set : \A y \in set : y <= x
Head_(m) == log[m].base + Len(log[m].batches)
Batch(m, op) == log[m].batches[op - log[m].base]
InLog(m, op) == op > log[m].base /\ op <= Head_(m) /\ op # hole[m] /\ Batch(m, op) = "new"
IsOld(m) == \E i \in 1..Len(log[m].batches) : log[m].batches[i] = "old"
Repeat(batch, n) == [i \in 1..n |-> batch]

Init ==
    /\ log = [m \in Members |->
              [base |-> 0, batches |-> IF m = 2 THEN <<"old", "old">> ELSE <<>>]]
    /\ hole = [m \in Members |-> 0]
    /\ store = [m \in Members |-> <<0, 0>>]
    /\ before = [m \in Members |-> 0]
    /\ hand = [m \in Members |-> 0]
    /\ acked = [m \in Members |-> 0]

(* The last op up to which a member's log is intact and from this view.      *)
Whole(m) == IF IsOld(m) THEN 0 ELSE IF hole[m] = 0 THEN Head_(m) ELSE hole[m] - 1
Decided == Max({op \in 0..OpMax : IsQuorum({m \in Members : acked[m] >= op})})

Order ==
    /\ Head_(0) < OpMax
    /\ log' = [log EXCEPT ![0].batches = Append(@, "new")]
    /\ acked' = [acked EXCEPT ![0] = IF hole[0] = 0 THEN Head_(0) + 1 ELSE @]
    /\ UNCHANGED <<hole, store, before, hand>>

(* The next batch comes from any log that still has it.                      *)
Take(m) ==
    /\ ~IsOld(m) /\ \E n \in Members : InLog(n, Head_(m) + 1)
    /\ log' = [log EXCEPT ![m].batches = Append(@, "new")]
    /\ acked' = [acked EXCEPT ![m] = IF hole[m] = 0 THEN Head_(m) + 1 ELSE @]
    /\ UNCHANGED <<hole, store, before, hand>>

(* The log of this view replaces an older one (I-1).                         *)
Follow(m) ==
    /\ IsOld(m)
    /\ \E n \in Members : /\ ~IsOld(n) /\ log[n].base = 0 /\ hole[n] = 0
                          /\ log' = [log EXCEPT ![m] = log[n]]
                          /\ acked' = [acked EXCEPT ![m] = Head_(n)]
    /\ UNCHANGED <<hole, store, before, hand>>

Rot(m) ==
    /\ Cardinality({n \in Members : hole[n] # 0}) < HolesMax /\ ~IsOld(m)
    /\ \E op \in (store[m][1] + 1)..Head_(m) : hole' = [hole EXCEPT ![m] = op]
    /\ UNCHANGED <<log, store, before, hand, acked>>

Repair(m) ==
    /\ hole[m] # 0 /\ \E n \in Members : InLog(n, hole[m])
    /\ hole' = [hole EXCEPT ![m] = 0] /\ acked' = [acked EXCEPT ![m] = Head_(m)]
    /\ UNCHANGED <<log, store, before, hand>>

(* The store applies only batches that are committed and durable on this     *)
(* member (C-2).                                                             *)
Apply(m) ==
    LET op == store[m][1] + 1 IN
    /\ op <= Decided /\ (op <= Whole(m) \/ Bug = "store_ahead_of_log")
    /\ store' = [store EXCEPT ![m] = <<op, op>>]
    /\ before' = [before EXCEPT ![m] = store[m][1]]
    /\ UNCHANGED <<log, hole, hand, acked>>

(* A member trims only batches that are in the stores of a quorum, and only  *)
(* up to its previous checkpoint (C-4). A checkpoint that is not installed   *)
(* yet does not count (C-5).                                                 *)
Reported(m) == IF Bug = "unfinished_counts" THEN Max({hand[m], store[m][1]}) ELSE store[m][1]
LetGo(m) ==
    \E op \in (log[m].base + 1)..before[m] :
        /\ IsQuorum({n \in Members : Reported(n) >= op}) \/ Bug = "let_go_unshared"
        /\ log' = [log EXCEPT ![m] = [
               base |-> op, batches |-> SubSeq(@.batches, op - @.base + 1, Len(@.batches))]]
        /\ UNCHANGED <<hole, store, before, hand, acked>>

Fetch(m) ==
    /\ \E n \in Members : /\ store[n][1] > Max({hand[m], Whole(m)})
                          /\ hand' = [hand EXCEPT ![m] = store[n][1]]
    /\ UNCHANGED <<log, hole, store, before, acked>>

(* The log after an installed checkpoint: the member's own batches if its    *)
(* log reaches the checkpoint, or else the view's batches as far as some     *)
(* member has them (C-6).                                                    *)
Behind(m, op) ==
    IF ~IsOld(m) /\ Head_(m) >= op
    THEN IF Bug = "suffix_dropped" THEN {<<>>}
         ELSE {SubSeq(log[m].batches, op - log[m].base + 1, Len(log[m].batches))}
    ELSE IF Bug = "old_suffix_kept" /\ Head_(m) > op
    THEN {SubSeq(log[m].batches, op - log[m].base + 1, Len(log[m].batches))}
    ELSE {<<>>} \cup {Repeat("new", Head_(n) - op) :
                      n \in {n \in Members : log[n].base <= op /\ Head_(n) > op /\ hole[n] = 0
                                             /\ ~IsOld(n)}}

Install(m) ==
    LET op == hand[m] IN
    /\ op > Whole(m) \* C-7
    /\ \E batches \in Behind(m, op) :
        /\ log' = [log EXCEPT ![m] = [base |-> op, batches |-> batches]]
        /\ hole' = [hole EXCEPT ![m] = IF @ <= op THEN 0 ELSE @]
        /\ acked' = [acked EXCEPT ![m] = IF hole'[m] = 0 THEN Max({@, op + Len(batches)}) ELSE @]
    \* C-3: log, position and rows change together.
    /\ store' = [store EXCEPT ![m] = IF Bug = "position_before_rows" THEN <<op, @[2]>>
                                     ELSE IF Bug = "log_before_store" THEN @ ELSE <<op, op>>]
    /\ before' = [before EXCEPT ![m] = op]
    /\ hand' = [hand EXCEPT ![m] = 0]

Next == Order \/ \E m \in Members :
    \/ Take(m) \/ Follow(m) \/ Rot(m) \/ Repair(m) \/ Apply(m) \/ LetGo(m)
    \/ Fetch(m) \/ Install(m)
Spec == Init /\ [][Next]_vars

(* ------------------------------------------------------------- invariants *)

(* Every acknowledged batch is in the store or in the log, unless it is the  *)
(* damaged one (J7).                                                         *)
Truth == \A m \in Members : \A op \in 1..acked[m] :
    op <= store[m][2] \/ InLog(m, op) \/ op = hole[m]

(* A member can restart from any state: its store's recorded position        *)
(* matches its rows, and lies between the start and the end of its log.      *)
Opens == \A m \in Members :
    /\ store[m][1] = store[m][2] /\ log[m].base <= store[m][1]
    /\ IsOld(m) \/ store[m][1] <= Head_(m)

(* Losing any one store and any one log loses no committed batch.            *)
Shared == \A rotten, lost \in Members : \A op \in 1..Decided :
    \/ \E m \in Members : hole[m] # 0 /\ m # lost
    \/ \E m \in Members : m # rotten /\ op <= store[m][2]
    \/ \E m \in Members : m # lost /\ InLog(m, op)
=============================================================================
