package org.libra.spark;

/** The old name of {@link LibraInterceptor}, kept so that existing configurations still work. */
public final class PoolInterceptor extends LibraInterceptor {}
