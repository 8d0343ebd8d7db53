package fusee;

/** The limit of one map. It decides in which turn each call is made, so a replay gets the recorded one. */
final class MapLimit {
    private final Execution execution;
    private final String name;
    private final int wanted;
    private int decisions;
    private int recorded;

    MapLimit(Execution execution, String name, int wanted) {
        this.execution = execution;
        this.name = name;
        this.wanted = wanted;
    }

    /** Returns the limit for the map's next decision whether to begin an item. */
    int next() {
        String key = name + "." + decisions++;
        Long size = execution.recordedLimits.get(key);
        if (size != null) {
            recorded = size.intValue();
        } else if (recorded != wanted && execution.turn.message.patches == null && execution.acceptsEdits) {
            recorded = wanted;
            execution.give(new Wire.MapLimitCommand().key(key).size(wanted));
        }
        return recorded == 0 ? wanted : recorded;
    }
}
