package org.libra.spark;

/** The earlier name of {@link LibraInterceptor}. Settings that have this name keep working. */
public final class PoolInterceptor extends LibraInterceptor {}
