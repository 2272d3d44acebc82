/** Lists directories on threads of the driver, and shares the listings. It knows no plans. */
package org.libra.spark.cache.listings;
